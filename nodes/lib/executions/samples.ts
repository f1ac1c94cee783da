import type { IExecuteFunctions } from 'n8n-workflow';

import {
  type DispatchRequest,
  type RedisClient,
  sampleMessages,
  type SampleScope,
  type SampleSender,
  storeSamples,
  type WithRedis,
  withRedis,
  withRedisIfFast,
} from '../../../src/internal';
import {
  readBrokerSettings,
  readRedisSettings,
  selectedRedisCredential,
} from '../forms/credentials';
import { isTest, readProjectId } from '../n8nInternals/runningExecution/execution';

/** How long a test waits for Redis to store its samples. No longer than Dispatch itself waits for Redis. */
const WAIT_MS = 2000;

/** Samples belong to the workflow's project. If n8n does not name the project, they belong to the workflow alone. */
export async function readSampleScope(context: IExecuteFunctions): Promise<SampleScope> {
  const project = await readProjectId(context);
  const owner = project
    ? `project ${project}`
    : `workflow ${context.getWorkflow().id ?? context.getExecutionId()}`;
  return {
    owner: `${context.getInstanceId()} ${owner}`,
    vhost: (await readBrokerSettings(context)).vhost,
  };
}

/**
 * Makes the first requests of a test available to the test of their trigger. Does nothing in a production execution or
 * without Redis, and never throws.
 *
 * @param sender for the children of a group, the `work` of their fan-out
 * @returns the queues that got samples
 */
export async function keepSamples(
  context: IExecuteFunctions,
  requests: readonly DispatchRequest[],
  sender: SampleSender = {},
): Promise<string[]> {
  if (requests.length === 0 || !isTest(context) || !selectedRedisCredential(context)) return [];
  const source = { node: context.getNode().name, workflow: context.getWorkflow().name ?? '' };
  const withSettings: WithRedis = async (use) =>
    await withRedis(await readRedisSettings(context), use);
  const store = async (redis: RedisClient) =>
    await storeSamples(
      redis,
      await readSampleScope(context),
      source,
      sampleMessages(requests, sender),
    );
  // Copying files takes time, and a task with files has to wait for Redis anyway.
  const stored = requests.some(({ files }) => files)
    ? await withSettings(store).catch(() => undefined)
    : await withRedisIfFast(withSettings, store, WAIT_MS);
  return (stored ?? []).flatMap(({ exchange, routingKey }) => (exchange === '' ? routingKey : []));
}
