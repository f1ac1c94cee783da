import type { DeliveryItem } from '../../../../src/base/domain/host';
import type { RunEnd } from '../../../../src/base/domain/outcome';
import { eventually } from '../../../support/time/until';
import { type RunningConsumer, TestHost, type World } from '../../../support/engine/world';

/** How many waiting tasks a consumer's in-memory backlog holds when Prefetch is 8 or less. */
export const CAPACITY = 32;

/** A mock host whose runs block until `release` is called. Tasks are identified as `<tenant or key>/<index>`. */
export class GatedHost extends TestHost {
  readonly order: string[] = [];
  private isOpen: (name: string) => boolean = () => false;
  private readonly running = new Map<string, number>();
  /** The peak number of concurrent runs for each tenant or key. */
  readonly mostAtOnce = new Map<string, number>();

  constructor() {
    super((items) => (this.isOpen(nameOf(items)) ? { kind: 'succeeded' } : undefined));
  }

  override async start(items: readonly DeliveryItem[]): Promise<RunEnd> {
    const name = nameOf(items);
    const [group = ''] = name.split('/');
    const count = (change: number) => {
      const now = (this.running.get(group) ?? 0) + change;
      this.running.set(group, now);
      this.mostAtOnce.set(group, Math.max(now, this.mostAtOnce.get(group) ?? 0));
    };
    this.order.push(name);
    count(1);
    try {
      return await super.start(items);
    } finally {
      count(-1);
    }
  }

  /** Lets all current and future runs whose name matches `isChosen` succeed. */
  release(isChosen: (name: string) => boolean = () => true): this {
    this.isOpen = isChosen;
    for (const run of this.runs) if (isChosen(nameOf(run.items))) run.end({ kind: 'succeeded' });
    return this;
  }

  of(group: string): string[] {
    return this.order.filter((name) => name.startsWith(`${group}/`));
  }

  async ran(group: string, count: number): Promise<string[]> {
    await eventually(() => expect(this.of(group).length).toBeGreaterThanOrEqual(count));
    return this.of(group);
  }
}

const nameOf = ([item]: readonly DeliveryItem[]) => (item?.data as { name: string }).name;

export const named = (group: string, count: number, from = 0): string[] =>
  Array.from({ length: count }, (_, n) => `${group}/${from + n}`);

export interface Sending {
  readonly priority?: number;
  readonly from?: number;
  readonly withoutId?: boolean;
}

export function backlogsOf(world: World) {
  const publish = async (names: string[], task: (name: string) => object, sending: Sending) => {
    const { priority, withoutId } = sending;
    await Promise.all(
      names.map((name) =>
        world.plain.publish(
          'work',
          { intent: 'x', data: { name }, ...task(name) },
          { messageId: withoutId ? undefined : name, priority },
        ),
      ),
    );
    return names;
  };
  const queues = async () => {
    const names = ['work'];
    while (await world.plain.exists(`work.lane.${names.length - 1}`)) {
      names.push(`work.lane.${names.length - 1}`);
    }
    return names;
  };
  const sum = async (read: (queue: string) => Promise<number>) => {
    let total = 0;
    for (const queue of await queues()) total += await read(queue);
    return total;
  };
  return {
    /** Publishes `count` tasks for a tenant, in order. */
    tasks: (tenant: string, count: number, sending: Sending = {}) =>
      publish(named(tenant, count, sending.from), (name) => ({ task_id: name, tenant }), sending),
    /** Publishes `count` tasks with the same key but different content, in order. */
    updates: (key: string, count: number, sending: Sending & { tenant?: string } = {}) =>
      publish(
        named(key, count, sending.from),
        () => ({ task_id: key, tenant: sending.tenant }),
        sending,
      ),
    lanes: async () => (await queues()).length - 1,
    /** Waits until the queue `work.lane.<lane>` exists and holds `count` ready messages. */
    async inLane(lane: number, count: number) {
      await eventually(() => world.plain.depth(`work.lane.${lane}`));
      await world.plain.waitForDepth(`work.lane.${lane}`, count);
    },
    /**
     * Waits until `count` updates of a key have moved to the new overflow queue `work.lane.0`. The trigger's first read
     * of that queue races with the first move, so the first update may be ready or unacked.
     */
    updatesMoved: (count: number) =>
      eventually(async () => {
        const queue = 'work.lane.0';
        // In this order, an update that is read between the two queries is not counted twice.
        const unacked = await world.plain.unacked(queue);
        expect(unacked + (await world.plain.depth(queue)).ready).toBe(count);
      }),
    unacked: () => sum((queue) => world.plain.unacked(queue)),
    messages: () =>
      sum(
        async (queue) =>
          (await world.plain.depth(queue)).ready + (await world.plain.unacked(queue)),
      ),
    /** Declares the queue, so that tasks can wait in it before a consumer starts. */
    declare: async () => await (await world.consume({})).close(),
  };
}

export const countOf = ({ happened }: RunningConsumer, name: string): number =>
  happened.filter((one) => one.name === name).length;

export const requeuesOf = ({ happened }: RunningConsumer): number =>
  happened.filter((one) => one.name === 'settled' && one.event.result.kind === 'requeued').length;
