import type { WorkflowDraft } from '../../../support/n8n/n8nRecords';
import { runCli } from '../../../support/clients/cli';
import { startMailServer } from '../../../support/mocks/mailServer';
import { listenOnLoopback, readBody, sendJson } from '../../../support/process/loopback';
import { eventually } from '../../../support/time/until';
import { retrySteps } from '../../../support/workflows/retrySteps';
import { type Flow, readTask } from '../../../support/workflows/shapes';
import { core, type Part } from '../../../support/workflows/shapes/flow';

type Reply = [status: number, body?: object];

export const set = (name: string, json: string): Part =>
  core(name, 'set', 3.4, { mode: 'raw', jsonOutput: `={{ ${json} }}` });

/** Builds two nodes that output one item for each value, in the field `row`. */
export const rows = (...values: string[]): Part[] => [
  core('List', 'set', 3.4, { mode: 'raw', jsonOutput: JSON.stringify({ row: values }) }),
  core('Split', 'splitOut', 1, { fieldToSplitOut: 'row' }),
];

export const appendAll = (flow: Flow, ...parts: Part[]): string[] =>
  parts.map((part) => flow.append(part));

/** With this backoff, a retry starts when the test asks for it. */
export const ON_REQUEST = { initialBackoffSeconds: 86_400, maxBackoffMinutes: 1440 };

/** Calls `retrySteps`, and adds mock services and an operator's actions. */
export function stepServices() {
  const steps = retrySteps();
  const { world, reaches, cli } = steps;

  /** Starts an HTTP service that counts its requests by path. By default it responds with that count. */
  async function service(
    answer: (path: string, count: number, body: string) => Reply | Promise<Reply>,
  ) {
    const counts: Record<string, number> = {};
    const server = await listenOnLoopback(async (request, response) => {
      const path = request.url?.slice(1) ?? '';
      const count = (counts[path] = (counts[path] ?? 0) + 1);
      const [status, body = { count }] = await answer(path, count, await readBody(request));
      sendJson(response, status, body);
    });
    world.onStop(() => server.stop());
    const ask = (name: string, method: string, path: string) =>
      core(name, 'httpRequest', 4.2, { method, url: `=${server.url}/${path}`, options: {} });
    return { url: server.url, counts, ask };
  }

  const withCredential = async (
    part: Part,
    type: string,
    data: Record<string, unknown>,
  ): Promise<Part> => ({
    ...part,
    credentials: { [type]: await world.n8n.api.createCredential({ name: type, type, data }) },
  });

  async function mailer(isBusy: (nth: number) => boolean, subject = 'Invoice') {
    const server = await startMailServer(isBusy);
    world.onStop(server.stop);
    const addresses = { fromEmail: 'a@example.test', toEmail: 'b@example.test' };
    const part = core('Send', 'emailSend', 2.1, { ...addresses, subject, html: 'Hi', options: {} });
    return {
      subjects: server.subjects,
      send: await withCredential(part, 'smtp', server.credential),
    };
  }

  /** Replays the dead letter of task `a`, and waits until the task has left that state. */
  async function replay(queue: string, ...flags: string[]) {
    await world.plain.waitForDepth(`${queue}.dead`, 1);
    const { ended_at: before } = await reaches(queue, 'a', 'dead_lettered');
    const env = {
      REDIS_URL: world.redisServer.url,
      RABBITMQ_URL: `amqp://guest:guest@127.0.0.1:${world.broker.port}/${world.keys.prefix}`,
    };
    const args = ['dead-letters', 'replay', queue, '--all', '--prefix', world.keys.prefix];
    expect(await runCli([...args, ...flags], { env })).toMatchObject({ code: 0 });
    await eventually(async () =>
      expect((await readTask(world, queue, 'a')).ended_at).not.toBe(before),
    );
  }

  /** Sends task `a`, and calls `meanwhile` between its first failure and its retry. Use it with `ON_REQUEST`. */
  async function runAcross(
    flow: Awaited<ReturnType<typeof steps.worker>>,
    queue: string,
    meanwhile: () => Promise<unknown>,
  ) {
    await flow.send();
    await reaches(queue, 'a', 'retrying');
    await meanwhile();
    await cli('queue', 'retry-now', queue, 'a');
    return await flow.ended();
  }

  async function republish(
    id: string,
    edit: (draft: Pick<WorkflowDraft, 'nodes' | 'connections'>) => unknown,
  ) {
    const { api } = world.n8n;
    const { nodes, connections } = await api.rest<WorkflowDraft>('GET', `/workflows/${id}`);
    edit({ nodes, connections });
    await api.activate(await api.updateWorkflow(id, { nodes, connections }));
  }

  /** Returns the Redis key of the journal of task `a`, if it has one. */
  const journalOf = async (queue: string): Promise<string | undefined> =>
    (await world.keys.client.keys(`${world.keys.prefix}*|${queue}}:steps:a`))[0];

  return { ...steps, service, withCredential, mailer, replay, runAcross, republish, journalOf };
}
