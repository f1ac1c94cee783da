import { brokerSchema } from '../../../../src/base/domain/settings';
import { withRedis } from '../../../../src/base/redis/client';
import { listSwarms } from '../../../../src/operations/swarmTree/lookup';
import type { ExecutionRecord } from '../../../support/n8n/n8nRecords';
import { ROWS, type SwarmWorld } from '../../../support/n8n/swarmWorld';
import { useSharedN8n } from '../../../support/n8n/useSharedN8n';
import {
  builtIn,
  draft,
  inTurn,
  type Link,
  type NodeDraft,
  publish,
} from '../../../support/nodes/workflowNodes';
import { untilWithBackoff } from '../../../support/time/until';
import { parallelNode, readRun, rowsNode } from '../../../support/workflows/editorRuns';

/*
 * A list whose worker pays for each row, and whose next node writes the answer back. Both are requests to the witness,
 * which a test can hold or fail. Two rows run at a time.
 */

export const PARALLEL = 'Run in Parallel';
export const numbered = (count: number) =>
  Array.from({ length: count }, (_, at) => ({ n: at + 1 }));

export interface Canvas {
  readonly rows?: readonly object[];
  readonly prompt?: string;
  readonly options?: object;
  readonly version?: number;
  readonly trigger?: object;
  /** Replaces the Manual Trigger. It must be named Start. */
  readonly start?: NodeDraft;
  /** Replaces it with a schedule whose runs end before the list, unless `tick` has asked for one. */
  readonly isTicked?: boolean;
  /** What the write-back reads. */
  readonly field?: string;
  readonly handlesFailed?: boolean;
  /** Replaces the node that answers, and runs between Run in Parallel and the write-back. */
  readonly answer?: NodeDraft;
  readonly between?: NodeDraft;
}

interface Script {
  /** Rows above this number do not get their answer until `release`. */
  holdsAbove: number;
  /** The HTTP status of a row's request, and of the nth write. */
  pays(row: number): number;
  writes(nth: number): number;
  held: (() => void)[];
  /** Whether the schedule's next run may go on. */
  isDue: boolean;
  /** The execution that was last allowed to. */
  ticked?: string | undefined;
}

export const answerNode = (prompt: string): NodeDraft =>
  builtIn('Answer', 'set', 3.4, {
    mode: 'raw',
    jsonOutput: `={{ { output: '${prompt} ' + $('Trigger').item.json.n + ($('Trigger').item.json.note ?? '') } }}`,
  });

export function useLists() {
  const scripts = new Map<string, Script>();
  const world = useSharedN8n({
    witness: {
      async answer(key, nth) {
        const [queue = '', kind, row] = key.split(':');
        const script = scripts.get(queue) as Script;
        if (kind === 'write') return script.writes(nth);
        if (kind === 'tick' && !script.isDue) return 409;
        if (kind === 'tick') Object.assign(script, { isDue: false, ticked: row });
        if (kind !== 'pay') return 200;
        if (Number(row) > script.holdsAbove)
          await new Promise<void>((resolve) => script.held.push(resolve));
        return script.pays(Number(row));
      },
    },
  });
  const { node } = world;

  function canvasOf(queue: string, canvas: Canvas): { nodes: NodeDraft[]; links: Link[] } {
    const {
      rows = numbered(8),
      prompt = 'first',
      options = {},
      field = 'output',
      between,
      isTicked,
    } = canvas;
    const post = (name: string, key: string, body: string) => ({
      ...node.effect(`${queue}:${key}`, body),
      name,
    });
    const written = `={{ JSON.stringify([$('Rows').item.json.n, $json.${field}.trim()]) }}`;
    return {
      nodes: [
        isTicked ? everySeconds(2) : (canvas.start ?? node.start()),
        rowsNode(rows),
        parallelNode(world.credentials, queue, { options }, canvas.version),
        post('Write', 'write', written),
        node.trigger(queue, { ...ROWS, prefetch: 2, ...canvas.trigger }),
        post('Pay', 'pay:{{ $json.n }}', '{}'),
        canvas.answer ?? answerNode(prompt),
        ...(between ? [between] : []),
        ...(canvas.handlesFailed ? [builtIn('Failed', 'noOp', 1)] : []),
        ...(isTicked ? [post('Tick', 'tick:{{ $execution.id }}', '{}')] : []),
      ],
      links: [
        ...inTurn('Start', ...(isTicked ? ['Tick'] : []), 'Rows'),
        ...inTurn('Rows', PARALLEL, ...(between ? [between.name] : []), 'Write'),
        ...inTurn('Trigger', 'Pay', canvas.answer?.name ?? 'Answer'),
        ...(canvas.handlesFailed ? [{ from: PARALLEL, to: 'Failed', output: 1 }] : []),
      ],
    };
  }

  /** Waits until an execution has ended, which it has not while it is suspended. */
  const endOf = async (id: string) =>
    readRun(
      await untilWithBackoff('The end of the run', async () => {
        const execution = await world.n8n.api.executionEnd(id);
        return execution.status !== 'waiting' && execution;
      }),
    );

  async function publishList(queue: string, first: Canvas = {}, given: Partial<Script> = {}) {
    const { api } = world.n8n;
    const script: Script = {
      holdsAbove: Infinity,
      pays: () => 200,
      writes: () => 200,
      held: [],
      isDue: false,
      ...given,
    };
    scripts.set(queue, script);
    const draftOf = (canvas: Canvas) => {
      const { nodes, links } = canvasOf(queue, canvas);
      return draft(queue, nodes, links);
    };
    const { id } = await publish(world.n8n, draftOf(first));
    await world.plain.waitForConsumers(queue, 1);
    const start = async (workflow = id) =>
      String((await api.runManually(workflow, 'Start')).executionId);
    const edit = async (canvas: Canvas) => {
      await api.activate(await api.updateWorkflow(id, draftOf({ ...first, ...canvas })));
      await world.plain.waitForConsumers(queue, 1);
    };
    const payments = () =>
      [...world.witness.counts()].filter(([key]) => key.startsWith(`${queue}:pay:`));
    const paid = () => payments().reduce((sum, [, count]) => sum + count, 0);
    return {
      id,
      script,
      start,
      paid,
      run: async (workflow = id) => await endOf(await start(workflow)),
      /** Returns the numbers of the rows that were paid for more than once. */
      repaid: () =>
        payments()
          .flatMap(([key, count]) => (count > 1 ? Number(key.split(':')[2]) : []))
          .sort(),
      /** Returns the last answer that was written for each row. */
      table: () =>
        Object.fromEntries(
          world.witness
            .bodies(`${queue}:write`)
            .map((body) => JSON.parse(body) as [number, string]),
        ),
      /** Waits until two rows are held. All rows before them are then done and counted. */
      untilHeld: () => world.witness.waitFor(() => paid() >= script.holdsAbove + 2),
      release() {
        script.holdsAbove = Infinity;
        for (const resolve of script.held.splice(0)) resolve();
      },
      edit,
      /**
       * Starts a run every two seconds, until the next `edit`. A schedule in the first publication could fire before
       * the trigger has created the queue.
       */
      schedule: () => edit({ start: everySeconds(2) }),
      /** Lets the schedule's next run send the list, and returns its execution. */
      tick() {
        Object.assign(script, { isDue: true, ticked: undefined });
        return untilWithBackoff('The scheduled run', async () => script.ticked);
      },
      async stop(execution: string) {
        await api.executionEnd(execution);
        await api.stopExecution(execution);
      },
      async retry(execution: string) {
        const path = `/executions/${execution}/retry`;
        const retrying = api.rest<ExecutionRecord>('POST', path, { loadWorkflow: false });
        return await endOf((await retrying).id);
      },
      /** Returns the executions of the list that the schedule has started and that have ended, oldest first. */
      async scheduled(count: number) {
        const { runs } = await untilWithBackoff(`${count} scheduled runs`, async () => {
          const all = await api.executions({ workflowId: id });
          const ended = all.filter(
            ({ status, data }) => status !== 'waiting' && data?.resultData.runData.Rows,
          );
          return (
            ended.length >= count && { runs: ended.toSorted((one, other) => +one.id - +other.id) }
          );
        });
        return runs.map((execution) => ({ id: execution.id, ...readRun(execution) }));
      },
    };
  }

  return { world, publishList, endOf };
}

const everySeconds = (secondsInterval: number): NodeDraft =>
  builtIn('Start', 'scheduleTrigger', 1.2, {
    rule: { interval: [{ field: 'seconds', secondsInterval }] },
  });

/** Returns the table in which these rows have the answers of one prompt. */
export const answers = (count: number, prompt = 'first') =>
  Object.fromEntries(numbered(count).map(({ n }) => [n, `${prompt} ${n}`]));

export const took = (results: number, execution: string) =>
  `Took ${results} results from execution ${execution}, at no new cost.`;

export function brokerOf(world: SwarmWorld) {
  const { vhost } = world.brokerDraft().data as { vhost: string };
  return brokerSchema.parse({ hosts: [{ host: '127.0.0.1', port: world.broker.port }], vhost });
}

/** Returns the swarm that an execution has started. */
export const swarmOf = (world: SwarmWorld, execution: string) =>
  untilWithBackoff('The swarm', () =>
    withRedis(world.redis, async (redis) => {
      const { swarms } = await listSwarms(
        { redis, vhost: brokerOf(world).vhost, queueIds: [] },
        0,
        50,
      );
      return swarms.find(({ first }) => first.about.execution === execution);
    }),
  );
