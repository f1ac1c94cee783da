import { setTimeout as delay } from 'node:timers/promises';

import type { JsonObject } from '../../../src/base/core/json';
import { reserveBudgets } from '../../../src/llm/spending/budgets';
import { addDays } from '../../../src/llm/spending/periods';
import { dayOf, recordCosts } from '../../../src/llm/spending/recordCosts';
import { logAct } from '../../../src/operations/actions/auditLog';
import { replay } from '../../../src/engine/deadLetters/replay';
import type { DeliveryItem } from '../../../src/base/domain/host';
import type { RunEnd } from '../../../src/base/domain/outcome';
import { DOLLAR } from '../../../src/base/domain/usage';
import { pauseQueue } from '../../../src/engine/queues/controls';
import { queueIdOfQueue } from '../../../src/engine/queues/queues';
import { withPublisher } from '../../../src/base/rabbitmq/publisher';
import { RateLimits } from '../../../src/llm/rateLimiter/rateLimits';
import { type RedisClient, withRedisOf } from '../../../src/base/redis/client';
import { readTask } from '../../../src/base/redis/taskRecord';
import { countTasks } from '../../../src/engine/tasks/lists/listTasks';
import { cancelTask } from '../../../src';
import { followExecution } from '../../../src/engine/tasks/execution/runningExecution';
import { fanOutFrom, hostOf, liveToken, report } from './groups';
import { failAfterSteps, openJournal } from './journals';
import { until } from '../time/until';
import { type RunningConsumer, startConsumer, type World } from './world';

/*
 * Creates sample data for every screen of the dashboard. Tasks run through the real engine with scripted executions.
 * The statistics for the past hour and month are synthetic.
 */

type Servers = Pick<World, 'broker' | 'redis' | 'plain'>;

const WORKFLOWS = {
  'support-replies': 'Answer support email',
  documents: 'Summarize documents',
  'market-research': 'Research agent',
  enrichment: 'Enrich leads',
};
type Queue = keyof typeof WORKFLOWS;
const QUEUES = Object.keys(WORKFLOWS) as Queue[];

const TENANTS = ['acme', 'globex', 'initech', 'umbrella', 'hooli', 'stark'];
const MODELS = [
  'openai:gpt-6.2-sol',
  'anthropic:claude-sonnet-5-6',
  'openai:gpt-6.1-terra',
  'google:gemini-4-neon',
  'openai:gpt-6-luna',
];
const RATE_LIMITS = [
  'openai:gpt-6.1-terra:7c1e94b02fd6',
  'anthropic:claude-sonnet-5-6:e35a08c7419b',
];
const TICKETS = [
  'Refund for order 88213',
  'Cannot log in after password reset',
  'Invoice shows the wrong VAT number',
  'Change of delivery address',
  'Parcel arrived damaged',
  'Upgrade to the annual plan',
  'Card was charged twice',
  'Where is my order?',
  'Delete my account',
];
const DOCUMENTS = [
  'Terms of delivery',
  'Board minutes, October',
  'Supplier contract 2026-118',
  'Audit findings, Q3',
  'Annual report 2025',
];
const SUBTASKS: Record<string, string[]> = {
  'EU heat pump market': [
    'Market size and growth',
    'Competitor pricing',
    'Subsidies by country',
    'Manufacturer profiles',
    'Patent filings',
    'Installer capacity',
    'Customer reviews',
  ],
  'Subsidies by country': ['Germany', 'France', 'Poland', 'Italy'],
  'Manufacturer profiles': ['Nordic brands', 'German brands', 'Asian brands'],
  'Battery suppliers': ['Cell makers', 'Price index', 'Recycling quotas'],
};

const ANSWERS: Record<string, string> = {
  'Market size and growth': 'Sales have recovered since spring.',
  'Competitor pricing': 'Prices differ most in installation.',
  'Customer reviews': 'Noise is the main complaint.',
  Germany: 'A grant covers part of the price.',
  France: 'The grant depends on income.',
  'Nordic brands': 'They lead in ground-source pumps.',
  'German brands': 'Most also sell gas boilers.',
  'Asian brands': 'They compete on price.',
};

const pick = <T>(values: readonly T[], at: number): T => values[at % values.length] as T;

const failure = (
  node: string,
  httpStatus: number,
  message: string,
  retryAfterMs?: number,
): RunEnd => ({
  kind: 'failed',
  error: { name: 'NodeApiError', node, httpStatus, message, retryAfterMs },
});

/** Returns the scripted outcome of a task, or undefined if its execution should keep running. */
function endOf(
  { task_id: id, data, swarm }: DeliveryItem,
  text: string,
  retryMs: number,
): RunEnd | undefined {
  const number = Number(id.split('-')[1]);
  const later = retryMs - (number % 10 || 0) * 2000;
  const unavailable = (ms?: number) => failure('Fetch Page', 502, 'Bad gateway', ms);
  if (id.startsWith('ticket'))
    return failure('AI Agent', 401, `Incorrect API key provided${text}`, later);
  if (id.startsWith('approval')) return { kind: 'waiting' };
  if (number % 21 === 0)
    return failure('Store Summary', 400, `value too long for column "title"${text}`);
  if (number % 5 === 0) return failure('Load Document', 404, 'The document was not found');
  switch ((data as JsonObject).title) {
    case 'Competitor pricing':
      return swarm.attempt < 3 ? unavailable() : { kind: 'succeeded' };
    case 'Poland':
      return unavailable(swarm.attempt > 1 ? later : undefined);
    case 'Patent filings':
    case 'Price index':
    case 'Recycling quotas':
      return failure('Fetch Page', 404, 'The page was not found');
    case 'Italy':
    case 'Installer capacity':
      return undefined;
    default:
      return { kind: 'succeeded' };
  }
}

export interface Scene {
  /** The relative URL of each dashboard screen, by screen name. */
  readonly screens: Readonly<Record<string, string>>;
  stop(): Promise<void>;
}

/**
 * Starts the consumers and creates the dashboard's sample data.
 *
 * @param paceMs the approximate duration of each execution in the sample swarm
 * @param retryMs the approximate time for which the retrying tasks stay in that state
 * @param text a suffix for error messages, titles and tenant names
 */
export async function startScene(
  servers: Servers,
  { paceMs = 0, retryMs = 900_000, text = '' } = {},
): Promise<Scene> {
  const withRedis = withRedisOf(servers.redis);
  const groups: string[] = [];
  const unfinished: (() => Promise<void>)[] = [];
  let executions = 48_100;
  let isPaced = true;

  const execute = async (item: DeliveryItem): Promise<RunEnd | undefined> => {
    const number = (executions += 1);
    const queue = item.swarm.queue as Queue;
    const followed = await followExecution(withRedis, [liveToken(item)], {
      execution: String(number),
      leaseMs: 30_000,
      taskTimeoutMs: 1_500_000,
    });
    const title = (item.data as JsonObject).title as string;
    const subtasks = item.intent === 'join' ? undefined : SUBTASKS[title];
    if (queue === 'market-research' && isPaced)
      await delay(paceMs * (subtasks ? 0.4 : 0.6 + (number % 5) / 4));
    if (queue !== 'support-replies')
      await pay(servers, {
        item,
        queue,
        tenant: item.tenant ?? '',
        model: pick(MODELS, number),
        cost: (0.031 + (number % 13) * 0.0093) * (item.intent === 'research' ? 1 : 0.2),
      });
    const end = endOf(item, text, retryMs);
    if (subtasks) {
      const { group_id } = await fanOutFrom(servers as World, item, {
        count: subtasks.length,
        request: (at) => ({
          to: { kind: 'queue', queue },
          intent: 'research',
          tenant: 'acme',
          data: {
            title: pick(subtasks, at),
            countries: ['DE', 'FR'],
            max_sources: 5,
            api_key: 'not-a-real-key',
          },
        }),
        more: {
          swarmLimit: 5 * DOLLAR,
          source: {
            workflow: { id: queue, name: WORKFLOWS[queue] },
            execution: String(number),
            titles: { input: title },
          },
        },
      });
      groups.push(group_id);
    } else if (end?.kind === 'succeeded') {
      const answer = ANSWERS[title] ?? 'Five sources agree on the main findings.';
      await report(servers as World, item, {
        kind: 'complete',
        result: { summary: answer + text, confidence: 0.82 },
      });
    }
    if (end?.kind === 'failed' && queue !== 'market-research') {
      const gap = item.task_id === 'doc-8805' ? 'full' : undefined;
      await failAfterSteps(openJournal(servers, liveToken(item), { gap }), text);
    }
    if (end) await followed.ended(end);
    else unfinished.push(() => followed.ended({ kind: 'succeeded' }));
    return end;
  };

  const consumers: RunningConsumer[] = [];
  for (const queue of QUEUES) {
    const more = { workflow: { id: queue, name: WORKFLOWS[queue] }, storesInput: true };
    consumers.push(
      await startConsumer(
        { broker: servers.broker, redis: servers.redis },
        { queue, prefetch: 6, retry: { capMs: 1000 } },
        hostOf(execute),
        more,
      ),
    );
  }
  const idOf = (queue: Queue) => withRedis((redis) => queueIdOfQueue(redis, queue));
  const send = async (
    queue: Queue,
    name: string,
    first: number,
    count: number,
    data: (at: number) => JsonObject,
  ) => {
    for (let at = 0; at < count; at += 1) {
      await servers.plain.publish(queue, {
        task_id: `${name}-${first + at}`,
        intent: 'process',
        tenant: pick(TENANTS, at) + text,
        data: data(at),
      });
    }
  };
  const waitFor = (queue: Queue, wanted: Record<string, number>) =>
    until(
      `the tasks of ${queue}`,
      async () => {
        const counts = await withRedis(async (redis) => countTasks(redis, [await idOf(queue)]));
        return Object.entries<{ count: number }>(counts).every(
          ([state, { count }]) => count === (wanted[state] ?? 0),
        );
      },
      60_000 + 10 * paceMs,
    );

  await writeMonth(servers, text);
  await withRedis(async (redis) => {
    await pauseQueue(redis, await idOf('enrichment'), 'operator');
    await logAct(redis, { act: 'pause', by: 'operator', queue: 'enrichment' });
    await until('the pause', async () => (await servers.plain.depth('enrichment')).consumers === 0);
  });
  await send('enrichment', 'lead', 1, 120, (at) => ({ name: `Lead ${at}` }));
  await send('documents', 'doc', 8801, 40, (at) => ({
    title: pick(DOCUMENTS, at + Math.floor(at / 5)) + text,
    pages: 3 + at,
  }));
  await send('documents', 'approval', 1, 3, (at) => ({ title: `Approve: ${pick(DOCUMENTS, at)}` }));
  await waitFor('documents', { done: 32, waiting: 3 });
  await withRedis(async (redis) =>
    cancelTask(redis, { queueId: await idOf('documents'), key: 'approval-3' }),
  );
  await send('market-research', 'study', 1, 1, () => ({ title: 'EU heat pump market' }));
  await waitFor('market-research', { done: 12, running: 2, retrying: 1 });

  // A swarm that has ended with two failures. One of them is then replayed, and succeeds too late.
  isPaced = false;
  await send('market-research', 'study', 2, 1, () => ({ title: 'Battery suppliers' }));
  await waitFor('market-research', { done: 15, running: 2, retrying: 1 });
  const ended = groups.at(-1);
  const source = { broker: servers.broker, queue: 'market-research.dead' };
  const repair = { filter: { task: `${ended}.1` }, edit: { data: { title: 'Prices' } } };
  await withPublisher(servers.broker, (publisher) => replay(source, publisher, withRedis, repair));
  await waitFor('market-research', { done: 16, running: 2, retrying: 1 });

  await send('support-replies', 'ticket', 20_411, 9, (at) => ({
    subject: pick(TICKETS, at) + text,
  }));
  await waitFor('support-replies', { retrying: 9 });
  await withRedis(writeHour);

  const queueId = await idOf('documents');
  const { deadLetterId } = await withRedis((redis) =>
    readTask(redis, { queueId, key: 'doc-8820' }, 'deadLetterId'),
  );
  const lists = ['queued', 'running', 'retrying', 'waiting', 'done', 'canceled'].map(
    (state) => [`tasks-${state}`, `tasks?state=${state}`] as const,
  );
  return {
    screens: {
      swarm: `swarm?id=${groups[0]}`,
      'swarm-too-late': `swarm?id=${ended}&show=problems`,
      overview: './',
      ...Object.fromEntries(lists),
      task: `task?key=${groups[0]}.1`,
      'task-retrying': 'task?key=ticket-20411',
      'task-dead': 'task?key=doc-8820',
      'task-journal-full': 'task?key=doc-8805',
      'task-too-late': `task?key=${ended}.2`,
      'not-found': 'task?key=lead-1',
      'cancel-all': 'cancel-all?queue=documents',
      'cancel-by-id': 'cancel-by-id?key=lead-1',
      swarms: 'swarms',
      'dead-letter-queues': 'dead-letters',
      'dead-letters': 'dead-letters?queue=documents',
      replay: 'act?queue=documents&kind=replay',
      'replay-one': `act?queue=documents&kind=replay&key=doc-8820&id=${deadLetterId}`,
      'replay-too-late': 'act?queue=market-research&kind=replay',
      'rate-limits': 'rate-limits',
      'remove-limits': `remove-limits?rate_limit=${RATE_LIMITS[0]}`,
      costs: 'costs',
      'costs-by-model': 'costs?by=model',
      log: 'log',
    },
    async stop() {
      await Promise.all(unfinished.map((end) => end()));
      for (const { host } of consumers) for (const run of host.runs) run.end({ kind: 'succeeded' });
      await Promise.all(consumers.map((consumer) => consumer.close()));
    },
  };
}

interface Payment {
  readonly item?: DeliveryItem;
  readonly queue: Queue;
  readonly tenant: string;
  readonly model: string;
  readonly cost: number;
  readonly day?: string;
}

async function pay(
  { redis }: Servers,
  { item, queue, tenant, cost, day = dayOf(), model: name }: Payment,
): Promise<void> {
  const [provider = '', model = ''] = name.split(':');
  // The sample tasks have longer prompts than the month's average request.
  const [calls, input, cached, output] = [item ? 40 : 320, 420_000, 150_000, 60_000].map(
    (perDollar) => Math.ceil(perDollar * cost),
  ) as [number, number, number, number];
  const withRedis = withRedisOf(redis);
  const queueId = await withRedis((open) => queueIdOfQueue(open, queue));
  // The cost of a task whose record has expired counts towards its queue, but is not ranked among the tasks.
  const expired = { test: false, queueId, key: 'expired', fence: 0, fingerprint: '0' } as const;
  await recordCosts(withRedis, {
    ...{ tasks: [item ? liveToken(item) : expired], tenant, provider, model, day },
    workflow: { id: queue, name: WORKFLOWS[queue] },
    budgets: [queue, `Customers\n${tenant}`],
    used: { calls, input, cached, output, cost: Math.round(cost * DOLLAR), unpriced: 0 },
  });
}

async function writeMonth(servers: Servers, text: string): Promise<void> {
  for (let ago = 34; ago >= 0; ago -= 1) {
    const day = addDays(dayOf(), -ago);
    const isWeekend = ago > 0 && new Date(day).getUTCDay() % 6 === 0;
    const scale = (isWeekend ? 10 : 22) - ago / 8 + (ago % 4);
    await Promise.all(
      TENANTS.map((tenant, at) =>
        pay(servers, {
          day,
          tenant: tenant + text,
          queue: pick(QUEUES, at),
          model: pick(MODELS, at),
          cost: scale / 1.8 ** at,
        }),
      ),
    );
  }
  const limits = {
    [`Customers\nacme${text}`]: 45,
    [`Customers\nglobex${text}`]: 15,
    documents: 50,
    'market-research': 40,
  };
  const budgets = Object.entries(limits).map(([name, limit]) => ({ name, limit: limit * DOLLAR }));
  const result = await reserveBudgets(withRedisOf(servers.redis), budgets, 0, { maxMs: 0 });
  if (result.kind === 'reserved') result.reservation.stopRenewing();
}

async function writeHour(redis: RedisClient): Promise<void> {
  const { keys, client } = redis;
  const workflow = { id: 'setup', name: 'Set up rate limits' };
  for (const [index, name] of RATE_LIMITS.entries()) {
    const limits = { minute: { requests: 150 - 100 * index, total: 200_000 - 120_000 * index } };
    const owner = { via: 'create_or_update', workflow, node: 'Set Limits' } as const;
    await new RateLimits(redis).create(name, limits, {
      ifThere: 'update',
      skipWarmUp: true,
      owner,
    });
  }
  const [support = '', documents = '', research = ''] = await Promise.all(
    QUEUES.map((queue) => queueIdOfQueue(redis, queue)),
  );
  for (let ago = 59; ago > 0; ago -= 1) {
    const at = Date.now() - ago * 60_000;
    const wave = 30 + Math.round(6 * Math.sin(ago / 6)) + (ago % 5);
    const add = (key: string, name: string, count: number) =>
      client.hincrby(key, `${Math.floor(at / 60_000)}:${name}`, count);
    await Promise.all(
      RATE_LIMITS.flatMap((name, index) => [
        add(keys.rateLimitMinutes(name, at), 'granted', (3 - 2 * index) * wave + (ago % 7)),
        add(keys.rateLimitMinutes(name, at), 'used:i', (4900 - 3400 * index) * wave),
      ]),
    );
    await Promise.all([
      add(keys.queueMinutes(support, at), 'done', 12 + (ago % 4)),
      add(keys.queueMinutes(documents, at), 'done', wave),
      add(keys.queueMinutes(documents, at), 'retried', ago % 3),
      add(keys.queueMinutes(research, at), 'done', 4 + (ago % 7)),
    ]);
  }
}
