import { resolve } from 'node:path';
import type { IConnections } from 'n8n-workflow';
import type { WorkflowDraft } from '../../test/support/n8nApi';
import type { Names } from './names';
import { ABOUT_DISPATCH, ABOUT_RESEARCH, aboutSummaries } from './notes';
import type { ReferenceDraft } from './references';
import type { RealProvider } from './settings';
import { byName, personalise, readExample, type Credentials } from './workflows';

/** Needs a server that stores the summaries, so it is no example to import. README shows it. */
export const SUMMARISE_DOCUMENTS = resolve(__dirname, 'summarise-documents.json');

/** Names of nodes in the examples. */
export const TRIGGER = 'Agent Swarm Trigger';
export const START = 'Manual Trigger';
export const DISPATCH = 'Dispatch';
const MODEL = 'OpenAI Chat Model';
const SUMMARISE = 'Summarise';
const NOTE = 'About';

/** Documents that are processed at the same time, as in the example. The demo relies on this number. */
export const PREFETCH = 10;
/** Half the default, so that interrupted tasks run again sooner after n8n was killed. */
const LEASE = { leaseDurationSeconds: 15 };

/** No retries in the model node: a failed call fails its task, whose retry is visible in the queue. */
const ONE_ATTEMPT = { [MODEL]: { options: { maxRetries: 0 } } };

/** A task for manual tests in the editor, which otherwise wait for a message. */
const testData = (task: object) => ({ testData: 'json', testJson: JSON.stringify(task, null, 2) });

export async function summariseDocuments(
  { queues }: Names,
  credentials: Credentials,
  references: ReferenceDraft[],
  real?: RealProvider,
): Promise<WorkflowDraft> {
  return personalise(await readExample(SUMMARISE_DOCUMENTS), credentials, {
    [TRIGGER]: {
      queue: byName(queues.documents),
      prefetch: PREFETCH,
      ...LEASE,
      ...testData({ task_id: 'test', ...references[0] }),
    },
    [NOTE]: { content: aboutSummaries(new Set(references).size), height: 300 },
    ...(real ? { [MODEL]: modelOf(real) } : ONE_ATTEMPT),
  });
}

export async function dispatchDocuments(
  { queues }: Names,
  credentials: Credentials,
  listUrl: string,
): Promise<WorkflowDraft> {
  return personalise(
    await readExample(resolve(__dirname, 'dispatch-documents.json')),
    credentials,
    {
      'Get References': { url: listUrl },
      [DISPATCH]: { queue: byName(queues.documents) },
      [NOTE]: { content: ABOUT_DISPATCH },
    },
  );
}

export async function researchSwarm(
  { queues }: Names,
  credentials: Credentials,
  question: object,
): Promise<WorkflowDraft> {
  return personalise(await readExample('research-swarm.json'), credentials, {
    Research: { queue: byName(queues.research), ...LEASE, ...testData(question) },
    'Run in Parallel': { queue: byName(queues.agents) },
    Agents: { queue: byName(queues.agents), ...LEASE },
    [NOTE]: { content: ABOUT_RESEARCH },
    ...ONE_ATTEMPT,
  });
}

/** The same summaries without a rate limit. A rejected call ends its task at once, so that no retry follows later. */
export async function summariseWithoutLimit(
  { unlimited }: Names,
  credentials: Credentials,
): Promise<WorkflowDraft> {
  const example = personalise(await readExample(SUMMARISE_DOCUMENTS), credentials, {
    [TRIGGER]: { queue: byName(unlimited), maxSnoozes: 0, meterRequests: false },
    ...ONE_ATTEMPT,
  });
  const kept = [TRIGGER, 'Load Document', SUMMARISE, MODEL];
  const {
    [TRIGGER]: fromTrigger,
    'Load Document': fromLoad,
    [MODEL]: toChain,
  } = example.connections;
  return {
    ...example,
    name: 'Summarise without a rate limit',
    nodes: example.nodes.filter(({ name }) => kept.includes(name)),
    connections: {
      [TRIGGER]: fromTrigger,
      'Load Document': fromLoad,
      [MODEL]: toChain,
    } as IConnections,
  };
}

/** Most other providers support only the older API of OpenAI. */
function modelOf({ url, model }: RealProvider): Record<string, unknown> {
  return {
    responsesApiEnabled: new URL(url).hostname === 'api.openai.com',
    ...(model && { model: { __rl: true, mode: 'id', value: model } }),
  };
}
