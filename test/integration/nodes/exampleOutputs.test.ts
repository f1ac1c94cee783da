/*
 * Compares the example outputs in the node reference with real outputs: field names and types must be equal, values may
 * differ. After an intended change, record the outdated examples again, tidy their values, and run `npm run docs`:
 *
 *   AGENT_SWARM_WRITE=1 npm run test:integration -- exampleOutputs
 *
 * The tests run in order: later ones use the queue, tasks and costs of earlier ones.
 */
import { writeFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';

import type { IDataObject, INodeExecutionData, ITriggerFunctions } from 'n8n-workflow';

import { testMonitor } from '../../../nodes/AgentSwarmMonitorTrigger/trigger';
import { toNodeItems } from '../../../nodes/lib/executions/taskRows';
import { supplyModel } from '../../../nodes/RateLimitedChatModel/supplyModel';
import { CURRENT_VERSION } from '../../../nodes/lib/forms/versions';
import { EXAMPLES_FILE, readExamples } from '../../../scripts/docs/nodes/examples';
import type { DeliveryItem } from '../../../src';
import { swarmForm } from '../../support/nodes/credentials';
import type { Task } from '../../support/nodes/nodeRunner';
import { useNodeRunner } from '../../support/nodes/useNodeRunner';
import { RATE_LIMIT, requestLlm } from '../../support/llm/llmRequest';
import { redisForm } from '../../support/servers/redisAddress';
import type { Build } from '../../support/releases/release';
import { eventually, until } from '../../support/time/until';
import { TestHost } from '../../support/engine/world';

const { world, n8n, broker } = useNodeRunner();
const examples = readExamples();
const compared = new Set<string>();

const queue = 'documents';
const rateLimit = { __rl: true, mode: 'name', value: RATE_LIMIT };
const INCLUDE_RESULT = { options: { includeResult: true } };
const USAGE = { model: 'gpt-5-mini', inputTokens: 3120, outputTokens: 410 };
const RESULT = { result: '{"summary": "Sales rose in March."}' };

/** Replaces each value with its type, and each array with the distinct shapes of its entries. */
function shapeOf(value: unknown): unknown {
  if (value === null) return 'null';
  if (typeof value !== 'object') return typeof value;
  if (Array.isArray(value))
    return [...new Set(value.map((entry) => JSON.stringify(shapeOf(entry))))].sort();
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  // Compare only the type of `headers`, because its contents depend on the RabbitMQ version.
  return Object.fromEntries(
    fields.map(([name, field]) => [name, name === 'headers' ? typeof field : shapeOf(field)]),
  );
}

function compare(id: string, output: object | undefined): void {
  compared.add(id);
  if (
    process.env.AGENT_SWARM_WRITE &&
    output &&
    !isDeepStrictEqual(shapeOf(output), shapeOf(examples[id]))
  ) {
    examples[id] = output;
    writeFileSync(EXAMPLES_FILE, `${JSON.stringify(examples, null, 2)}\n`);
  }
  expect([id, shapeOf(output)]).toEqual([id, shapeOf(examples[id] ?? {})]);
}

/**
 * Runs the operation `<resource>/<operation>` and returns its first output item. If `task` is omitted, the execution is
 * started by a webhook.
 */
async function run(id: string, parameters: IDataObject, task?: DeliveryItem): Promise<IDataObject> {
  const [resource, operation] = id.split('/');
  const { items, error } = await n8n.run({
    parameters: { resource, operation, ...parameters },
    items: task ? toNodeItems([task], 'task') : [{ json: {} }],
    ...(task ? { between: 'test.replace' } : { startedBy: 'test.webhook' }),
  });
  expect([id, error, items.length > 0]).toEqual([id, undefined, true]);
  // Drop `other`, the field passed through from the input item, because the documented examples show only the fields
  // that an operation adds.
  const { other: _input, ...output } = items[0]?.json ?? {};
  return output;
}

async function runAndCompare(id: string, parameters: IDataObject, task?: DeliveryItem) {
  const output = await run(id, parameters, task);
  compare(id, output);
  return output;
}

/** A mock workflow host whose executions keep running until a test ends them. */
const host = new TestHost(() => undefined);
beforeAll(async () => {
  // A fixed jitter and a long backoff keep retries from starting during the tests.
  jest.spyOn(Math, 'random').mockReturnValue(0.5);
  const workflow = { id: 'w1', name: 'Summarise' };
  await world.consume({ queue, prefetch: 50, retry: { baseMs: 600_000 } }, host, { workflow });
  await world.consume({ queue: 'reviews' });
});

/** Calls `send`, which must dispatch one task. Waits for that task to start, and returns its execution. */
async function started<T>(send: () => Promise<T>) {
  const index = host.runs.length;
  const sent = await send();
  await host.started(index + 1);
  const { items, end } = host.runs[index] as TestHost['runs'][number];
  return { sent, item: items[0] as DeliveryItem, end };
}

const startTask = (taskId: string) =>
  started(() =>
    run('task/dispatch', {
      queue,
      intent: 'summarise',
      ref: `s3:documents/${taskId}.pdf`,
      data: '{"language": "en"}',
      options: { taskId, tenant: 'acme' },
    }),
  );

async function finish({ item, end }: Awaited<ReturnType<typeof started>>): Promise<void> {
  await run('rateLimit/reportUsage', USAGE, item);
  await runAndCompare('task/complete', { ...RESULT, ...INCLUDE_RESULT }, item);
  end({ kind: 'succeeded' });
}

const byKey = ({ key }: IDataObject) => ({ queue, task: 'key', key });
const reaches = (sent: IDataObject, state: string) =>
  eventually(async () => expect((await run('task/get', byKey(sent))).state).toBe(state));

describe('the documented example has the fields and types of the real output', () => {
  test('for the trigger and the basic Task and Cost operations', async () => {
    const task = await startTask('doc-42');
    compare('task/dispatch', task.sent);
    compare('agentSwarmTrigger', toNodeItems([task.item], 'item')[0]?.json);
    await runAndCompare('task/reportProgress', { percent: '40', ...INCLUDE_RESULT }, task.item);
    await runAndCompare('task/extendLease', INCLUDE_RESULT, task.item);
    await finish(task);
    await reaches(task.sent, 'done');
    await runAndCompare('task/get', byKey(task.sent));
    await runAndCompare('cost/get', {});
  });

  test('for the Dead Letter operations', async () => {
    const deadLetter = async (taskId: string) => {
      const { sent, end } = await startTask(taskId);
      const error = { name: 'NodeApiError', message: 'Document not found', httpStatus: 404 };
      end({ kind: 'failed', error: { ...error, node: 'Load Document', execution: '1207' } });
      await reaches(sent, 'dead_lettered');
      await eventually(async () =>
        expect((await world.plain.depth(`${queue}.dead`)).ready).toBe(1),
      );
    };
    await deadLetter('doc-43');
    const { id } = await runAndCompare('deadLetter/getMany', { queue });
    await runAndCompare('deadLetter/getMany/counts', { queue, output: 'counts' });
    await runAndCompare('deadLetter/getDeadLetter', { queue, deadLetterId: id });
    await runAndCompare('deadLetter/discard', { queue, deadLetters: 'all' });
    await deadLetter('doc-44');
    await started(() => runAndCompare('deadLetter/replay', { queue, deadLetters: 'all' }));
  });

  test.each([
    ['task/fail', { message: 'The server is busy', httpStatus: '500' }],
    ['task/retryLater', {}],
    ['task/deadLetter', { reason: 'The document is empty' }],
    ['task/handOff', { queue: 'reviews', intent: 'review' }],
    ['task/cancel', { task: 'delivery' }],
  ])('for the operation %s', async (id, parameters) => {
    const { item, end } = await startTask(id);
    await runAndCompare(id, { ...parameters, ...INCLUDE_RESULT }, item);
    end({ kind: 'succeeded' });
  });

  test('for Run in Parallel', async () => {
    const node: Omit<Task, 'credentials'> = {
      node: 'runInParallel',
      parameters: { queue, options: { parallelOutput: 'reports' } },
      items: [{ json: { text: 'In March, sales rose by a tenth.' } }],
      startedBy: 'test.webhook',
      execution: 'parallel',
    };
    await finish(await started(() => n8n.run(node)));
    const { items } = await until('The results', async () => {
      const ran = await n8n.run(node);
      return ran.status !== 'waiting' && ran;
    });
    compare('runInParallel', items[0]?.json);
  });

  test('for Fan Out and the Group operations', async () => {
    const group = { queue, ref: 'pg:documents/42', intent: 'summarise', joinQueue: 'reviews' };
    const child = await started(() => runAndCompare('task/fanOut', group));
    const groupId = child.sent.group_id;
    await finish(child);
    await eventually(async () =>
      expect((await run('group/get', { groupId, output: 'counts' })).joined_at).toBeDefined(),
    );
    await runAndCompare('group/get', { groupId });
    await runAndCompare('group/get/counts', { groupId, output: 'counts' });
    await runAndCompare('group/cancel', { groupId, ...INCLUDE_RESULT });
  });

  test('for the Payload operations', async () => {
    const { claim } = await runAndCompare('payload/store', {
      payload: '{"text": "A long report"}',
    });
    await runAndCompare('payload/load', { claim });
    await runAndCompare('payload/delete', { claim });
  });

  test('for the Rate Limit operations', async () => {
    const limits = { requestsPerMinute: 600, tokensPerMinute: 90_000 };
    await runAndCompare('rateLimit/createOrUpdate', {
      rateLimit,
      limits,
      options: { skipWarmUp: true },
    });
    const admitted = await runAndCompare('rateLimit/waitForCapacity', { rateLimit });
    const { reservation } = admitted.rate_limit as IDataObject;
    await runAndCompare('rateLimit/reportUsage', { ...USAGE, reservation });
    for (const name of ['get', 'pause', 'resume'])
      await runAndCompare(`rateLimit/${name}`, { rateLimit });
  });

  test('for Rate-Limited Chat Model', async () => {
    const addOutputData = jest.fn<undefined, [unknown, unknown, INodeExecutionData[][]]>();
    const observed: typeof supplyModel = (context, index) =>
      supplyModel(Object.assign(context, { addOutputData }), index);
    const { item } = await startTask('doc-45');
    const request = { prompt: 'Summarise this report.', respond: () => 'Sales rose.' };
    await requestLlm({ supplyModel: observed } as Build, world.redis, item, request);
    compare('rateLimitedChatModel', addOutputData.mock.lastCall?.[2][0]?.[0]?.json);
  });

  test('for the Monitor Trigger', async () => {
    await (await world.consume({ queue: 'invoices' })).close();
    await world.plain.publish('invoices', { task_id: 'invoice-7', intent: 'extract' });
    const parameters: IDataObject = {
      watch: ['no_consumers'],
      queues: 'invoices',
      pageUrl: 'https://swarm.example.com',
    };
    const outputs = await new Promise<INodeExecutionData[][]>((emit, emitError) => {
      const context = {
        getNode: () => ({ typeVersion: CURRENT_VERSION }),
        getNodeParameter: (name: string, fallback: unknown) => parameters[name] ?? fallback,
        getCredentials: async () => swarmForm(redisForm(world.redis), broker),
        emit,
        emitError,
      };
      void testMonitor(context as unknown as ITriggerFunctions).manualTriggerFunction?.();
    });
    compare('agentSwarmMonitorTrigger', outputs[0]?.[0]?.json);
  });

  test('for Retry Now and the Queue operations', async () => {
    const { sent, end } = await startTask('doc-46');
    end({ kind: 'failed', error: { name: 'Error', message: 'No summary' } });
    await reaches(sent, 'retrying');
    await runAndCompare('task/retryNow', byKey(sent));
    for (const name of ['retryNow', 'pause', 'resume', 'cancelAll'])
      await runAndCompare(`queue/${name}`, { queue });
  });
});

test('every documented example was compared with a real output', () => {
  expect([...compared].sort()).toEqual(Object.keys(examples).sort());
});
