import type { WorkflowDraft } from '../../test/support/n8n/n8nRecords';
import { builtIn, draft, inTurn, nodesOf } from '../../test/support/nodes/workflowNodes';
import { byName } from '../demo/workflows';
import type { KnownCredentials } from './studio';
import { modelOf, ownNode, positioned } from './workflows';

/* The workflows of docs/guides/convert-a-loop.md, before and after their conversion. */

const TRIGGER = 'Agent Swarm Trigger';
const PARALLEL = 'Run in Parallel';
const LOOP = 'Loop Over Items';
const CALLED = 'When Executed by Another Workflow';
const MODEL_LINK = { from: 'OpenAI Chat Model', to: 'AI Agent', as: 'ai_languageModel' } as const;

function partsOf(known: KnownCredentials) {
  const queue = byName('leads');
  const dataTableId = { __rl: true, mode: 'id', value: 'leads' };
  const filters = { conditions: [{ keyName: 'id', keyValue: '={{ $json.id }}' }] };
  const columns = {
    mappingMode: 'defineBelow',
    value: { summary: '={{ $json.output }}' },
    schema: [],
  };
  return {
    source: [
      builtIn('Manual Trigger', 'manualTrigger', 1),
      builtIn('Get Rows', 'dataTable', 1, { operation: 'get', dataTableId }),
    ],
    agent: [{ ...nodesOf(known, '').agent(), name: 'AI Agent' }, modelOf(known)],
    save: builtIn('Save Summary', 'dataTable', 1, {
      operation: 'update',
      dataTableId,
      filters,
      columns,
    }),
    parallel: ownNode(known, PARALLEL, 'runInParallel', { queue }),
    trigger: ownNode(known, TRIGGER, 'agentSwarmTrigger', { queue }),
  };
}

/** Converts the columns and rows of a grid to positions on the canvas. */
const onGrid = (...cells: [number, number][]): [number, number][] =>
  cells.map(([column, row]) => [column * 224, row * 192]);

export function loop(known: KnownCredentials, isConverted: boolean): WorkflowDraft {
  const { source, agent, save, parallel, trigger } = partsOf(known);
  const shared = [...source, ...agent, save, builtIn('Send Report', 'noOp', 1)];
  const name = isConverted ? PARALLEL : LOOP;
  const links = [
    ...inTurn('Manual Trigger', 'Get Rows', name, 'Send Report'),
    ...inTurn('AI Agent', 'Save Summary'),
    isConverted ? { from: TRIGGER, to: 'AI Agent' } : { from: LOOP, to: 'AI Agent', output: 1 },
    ...(isConverted ? [] : inTurn('Save Summary', LOOP)),
    MODEL_LINK,
  ];
  const own = isConverted ? [parallel, trigger] : [builtIn(LOOP, 'splitInBatches', 3)];
  return positioned(
    draft('Summarise leads', [...shared, ...own], links),
    onGrid([0, 0], [1, 0], [3.25, 1], [3.25, 2.25], [4.75, 1], [3.25, -1 / 12], [2, 0], [2, 1]),
  );
}

export function subWorkflow(known: KnownCredentials, isConverted: boolean): WorkflowDraft {
  const { source, agent, save, parallel, trigger } = partsOf(known);
  const called = builtIn(CALLED, 'executeWorkflowTrigger', 1.1, { inputSource: 'passthrough' });
  const call = builtIn('Execute Sub-workflow', 'executeWorkflow', 1.2, {
    workflowId: { __rl: true, mode: 'id', value: 'summarise' },
    mode: 'each',
  });
  const [sender = call, ...triggers] = isConverted ? [parallel, trigger] : [];
  const links = [
    ...inTurn('Manual Trigger', 'Get Rows', sender.name, 'Save Summary'),
    ...[called, ...triggers].flatMap(({ name }) => inTurn(name, 'AI Agent')),
    MODEL_LINK,
  ];
  return positioned(
    draft('Summarise leads', [...source, sender, save, ...agent, called, ...triggers], links),
    onGrid([0, 0], [1, 0], [2, 0], [3.25, 0], [2, 1.25], [2, 2.25], [0.5, 1.25], [0.5, 2.25]),
  );
}
