import type { CredentialReference, WorkflowDraft } from '../n8n/n8nRecords';
import { type SwarmWorld, TRIGGER } from '../n8n/swarmWorld';
import { NEWEST_VERSION } from '../nodes/nodeVersions';
import { builtIn, draft, inTurn, type Link, type NodeDraft, nodesOf } from '../nodes/workflowNodes';
import { createTable, parallelNode, runInEditor } from './editorRuns';

/*
 * A loop that summarises a table, and the edits with which docs/guides/convert-a-loop.md converts it. Its prompt and its
 * write-back both read nodes before the loop, which is the hardest ordinary case.
 */

const WORKER = 'Agent Swarm Trigger';
const PARALLEL = 'Run in Parallel';

export const EXPRESSIONS = {
  data: "{{ { ...$json, tone: $('Settings').item.json.tone } }}",
  tone: { before: "{{ $('Settings').item.json.tone }}", after: '{{ $json.tone }}' },
  id: { before: "{{ $('Get Rows').item.json.id }}", after: `{{ $('${WORKER}').item.json.id }}` },
};

export const EDITS = [
  'delete the loop',
  'add Run in Parallel',
  'enter its queue',
  'add the setting to Data',
  'add the trigger',
  "enter the trigger's queue",
  'connect the trigger',
  'change the setting in the prompt',
  "change the row's ID in the write-back",
  'publish',
] as const;

export type Edit = (typeof EDITS)[number];

interface Setting {
  readonly world: Pick<SwarmWorld, 'credentials'>;
  readonly openAi: CredentialReference;
  readonly queue: string;
  readonly table: string;
}

const COLUMNS = ['company', 'notes', 'summary'];

/** Returns the workflow after these edits. Without any, it is the original loop. */
export function loopAfter(
  edits: readonly Edit[],
  { world, openAi, queue, table }: Setting,
): WorkflowDraft {
  const has = (edit: Edit) => edits.includes(edit);
  const node = nodesOf(world.credentials, '');
  const dataTableId = { __rl: true, mode: 'id', value: table };
  const tone = EXPRESSIONS.tone[has('change the setting in the prompt') ? 'after' : 'before'];
  const id = EXPRESSIONS.id[has("change the row's ID in the write-back") ? 'after' : 'before'];
  const nodes: NodeDraft[] = [
    node.start(),
    builtIn('Settings', 'set', 3.4, { mode: 'raw', jsonOutput: '{"tone":"formal"}' }),
    builtIn('Get Rows', 'dataTable', 1, { operation: 'get', dataTableId, returnAll: true }),
    {
      ...node.agent(),
      name: 'AI Agent',
      parameters: {
        promptType: 'define',
        text: `=Summarise in a ${tone} tone. {{ $json.company }}: {{ $json.notes }}`,
      },
    },
    { ...node.model(openAi), name: 'OpenAI Chat Model' },
    builtIn('Save Summary', 'dataTable', 1, {
      operation: 'update',
      dataTableId,
      filters: { conditions: [{ keyName: 'id', keyValue: `=${id}` }] },
      columns: {
        mappingMode: 'defineBelow',
        value: { summary: '={{ $json.output }}' },
        schema: [],
      },
    }),
  ];
  const links: Link[] = [
    ...inTurn('Start', 'Settings', 'Get Rows'),
    ...inTurn('AI Agent', 'Save Summary'),
    { from: 'OpenAI Chat Model', to: 'AI Agent', as: 'ai_languageModel' },
  ];
  if (!has('delete the loop')) {
    nodes.push(builtIn('Loop Over Items', 'splitInBatches', 3));
    links.push(
      ...inTurn('Get Rows', 'Loop Over Items'),
      ...inTurn('Save Summary', 'Loop Over Items'),
    );
    links.push({ from: 'Loop Over Items', to: 'AI Agent', output: 1 });
  }
  const queueIf = (edit: Edit) => ({ __rl: true, mode: 'name', value: has(edit) ? queue : '' });
  if (has('add Run in Parallel')) {
    const data = has('add the setting to Data') && { data: `=${EXPRESSIONS.data}` };
    nodes.push(parallelNode(world.credentials, '', { queue: queueIf('enter its queue'), ...data }));
    links.push(...inTurn('Get Rows', PARALLEL));
  }
  if (has('add the trigger')) {
    const parameters = { queue: queueIf("enter the trigger's queue") };
    const { credentials } = world;
    nodes.push({
      name: WORKER,
      type: TRIGGER,
      typeVersion: NEWEST_VERSION,
      parameters,
      credentials,
    });
    if (has('connect the trigger')) links.push(...inTurn(WORKER, 'AI Agent'));
  }
  return draft('Summarise leads', nodes, links);
}

const ROWS = ['Oak', 'Elm', 'Ash'].map((company) => ({
  company,
  notes: 'Wants a quote.',
  summary: 'old',
}));

export interface Outcome {
  /** The error that the user gets when running the workflow. */
  readonly error: string | undefined;
  readonly right: number;
  readonly wrong: number;
}

/** The mock provider's answer, from which `runConversion` can tell whether the prompt was complete. */
export const repeatPrompt = ({ text }: { text: string }): string => text;

/** Makes the edits in a new workflow with its own table, runs it in the editor, and counts the cells that it has written. */
export async function runConversion(
  world: SwarmWorld,
  openAi: CredentialReference,
  queue: string,
  edits: readonly Edit[],
): Promise<Outcome> {
  const { n8n } = world;
  const table = await createTable(n8n, `${world.keys.prefix} ${queue}`, COLUMNS);
  await table.insert(ROWS);
  const saved = await n8n.api.createWorkflow(
    loopAfter(edits, { world, openAi, queue, table: table.id }),
  );
  // A user who cannot publish may run the workflow anyway.
  if (edits.includes('publish')) {
    const consumes =
      edits.includes('add the trigger') && edits.includes("enter the trigger's queue");
    await n8n.api.activate(saved).then(
      () => (consumes ? world.plain.waitForConsumers(queue, 1) : undefined),
      () => undefined,
    );
  }
  const { error } = await runInEditor(n8n, saved.id);
  const written = (await table.read()).filter(({ summary }) => summary !== 'old');
  const right = written.filter(
    ({ company, summary }) =>
      summary === `Summarise in a formal tone. ${company as string}: Wants a quote.`,
  ).length;
  return { error, right, wrong: written.length - right };
}
