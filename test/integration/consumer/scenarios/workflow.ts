import { setTimeout as delay } from 'node:timers/promises';

import type { DeliveryItem } from '../../../../src/domain/host';
import type { RunEnd } from '../../../../src/domain/outcome';
import type { ChildRequest } from '../../../../src/groups/children';
import { takeGroup } from '../../../../src/groups/continuation';
import { fanOut } from '../../../../src/groups/fanOut';
import { withPublisher } from '../../../../src/rabbitmq/publisher';
import { type WithRedis, withRedisOf } from '../../../../src/redis/client';
import { reportExecutionEnd } from '../../../../src/tasks/reportOutcome';
import { followExecution } from '../../../../src/tasks/runningExecution';
import { watchForStop } from '../../../../src/tasks/stops';
import { failure } from '../../../support/failingRuns';
import {
  fanOutFrom,
  groupIn,
  handOffFrom,
  liveToken,
  report,
  SUCCEEDED,
} from '../../../support/groupWorld';
import { seededChance } from '../../../support/provider/chance';
import type { World } from '../../../support/world';
import type { Attempt, Journal } from './journal';
import { type Action, type Plan, QUEUE } from './plan';

export const INSTALLATION = 'scenario';

/** The data of a message, or of a run, which adds `messages`. */
export interface MessageData {
  readonly chat?: string;
  readonly text: string;
  readonly action: Action;
  readonly messages?: readonly { readonly task_id: string }[];
}

/** One item of an execution. */
interface Work {
  readonly item: DeliveryItem;
  readonly action: Action;
  readonly attempt: Attempt;
}

const WAITING: RunEnd = { kind: 'waiting' };
const TO_QUEUE = { kind: 'queue', queue: QUEUE } as const;

const dataOf = ({ data }: DeliveryItem) => data as Partial<MessageData>;

/** Stands in for n8n and a workflow: it calls the engine as the nodes and hooks do, and writes the journal. */
export class Workflow {
  /** Set before dead letters are replayed. From then on no run is rejected. */
  isReplaying = false;
  private executions = 0;
  /** Executions that wait at Run in Parallel, by ID. */
  private readonly waiting = new Map<string, () => Promise<void>>();
  private readonly withRedis: WithRedis;

  constructor(
    private readonly world: World,
    private readonly plan: Plan,
    private readonly journal: Journal,
  ) {
    this.withRedis = withRedisOf(world.redis);
  }

  /** @param killed aborts when the process that runs the execution is killed */
  async execute(
    items: readonly DeliveryItem[],
    trigger: string,
    killed?: AbortSignal,
  ): Promise<RunEnd> {
    const execution = `e${(this.executions += 1)}`;
    const whileAlive: WithRedis = async (operation) => {
      killed?.throwIfAborted();
      return await this.withRedis(operation);
    };
    const followed = await followExecution(whileAlive, items.map(liveToken), {
      execution,
      leaseMs: this.plan.options.leaseMs ?? 0,
      taskTimeoutMs: 600_000,
    });
    const all = items
      .filter((_item, index) => followed.own[index] && !killed?.aborted)
      .map((item) => this.begin(item, `${execution} in ${trigger}`));
    const endAttempts = () => all.forEach(({ attempt }) => this.end(attempt));
    killed?.addEventListener('abort', endAttempts);
    const end = await this.run(all, execution, killed).catch((error: unknown) =>
      failure({ message: String(error) }),
    );
    this.journal.note(`${execution} ended ${JSON.stringify(end)}`);
    killed?.removeEventListener('abort', endAttempts);
    if (end.kind !== 'waiting') endAttempts();
    // A kill must not come between the answer in the journal and its record in Redis: the run would rightly repeat.
    if (end.kind === 'succeeded') await this.recordSuccess(all, killed);
    // n8n stores a waiting execution before its hook reports that, so a kill during the report does not end it.
    const isStored = end.kind === 'waiting' && !killed?.aborted;
    await followed.ended(end);
    if (isStored) this.waitFor(all[0] as Work, execution);
    else endAttempts();
    return end;
  }

  resume(execution: string): void {
    this.inBackground(this.waiting.get(execution)?.());
  }

  private begin(item: DeliveryItem, where: string): Work {
    const { messages, action = 'complete' } = dataOf(item);
    const { key, fingerprint } = liveToken(item);
    const run = `${key}/${fingerprint}`;
    const id = item.intent === 'join' ? `join of ${String(groupIn(item)?.id)}` : item.task_id;
    const attempt: Attempt = {
      run,
      tenant: item.tenant,
      messages: messages?.map(({ task_id }) => task_id) ?? [id],
      isMerged: messages !== undefined,
      isReplay: this.journal.attempts.some((other) => other.run === run && other.isRejected),
      startedAt: this.journal.now(),
    };
    this.journal.attempts.push(attempt);
    this.journal.note(
      `${where} begins ${run} [${attempt.messages.join()}] ${action}, attempt ${item.swarm.attempt}`,
    );
    return { item, action, attempt };
  }

  private end(attempt: Attempt): void {
    attempt.endedAt ??= this.journal.now();
  }

  private async run(all: readonly Work[], execution: string, killed?: AbortSignal) {
    const [first] = all;
    if (!first) return failure({ message: 'another execution owns the task' });
    await this.callModel(first, killed);
    if (all.length === 1) return await this.act(first, execution, killed);
    // A batch reports an outcome for each item, and does not wait.
    for (const work of all) {
      const waits = ['succeed', 'wait', 'run_in_parallel'].includes(work.action);
      const end = await this.act(waits ? { ...work, action: 'complete' } : work, execution, killed);
      if (end.kind !== 'failed') continue;
      this.end(work.attempt);
      await report(this.world, work.item, { kind: 'fail', error: end.error });
    }
    return SUCCEEDED;
  }

  /** @throws when Start Again stops the run meanwhile */
  private async callModel({ item, attempt }: Work, killed?: AbortSignal): Promise<void> {
    const stopped = new AbortController();
    const unwatch = watchForStop(this.withRedis, liveToken(item), () => stopped.abort());
    const signal = AbortSignal.any([stopped.signal, ...(killed ? [killed] : [])]);
    await delay(this.durationOf(attempt, 20, 200), undefined, { signal }).finally(unwatch);
  }

  private async act(work: Work, execution: string, killed?: AbortSignal): Promise<RunEnd> {
    const { item, action, attempt } = work;
    killed?.throwIfAborted();
    if (action === 'succeed') return SUCCEEDED;
    if (action === 'wait') return WAITING;
    if (action === 'fail_once' && item.swarm.attempt === 1) return failure();
    if (action === 'reject' && !this.isReplaying) {
      attempt.isRejected = true;
      return failure({ httpStatus: 400 });
    }
    if (action === 'run_in_parallel' && !(await this.runInParallel(item, execution))) {
      return WAITING;
    }
    let successor: string | undefined;
    if (action === 'fan_out') successor = await this.fanOut(item);
    if (action === 'hand_off') successor = await this.handOff(work);
    killed?.throwIfAborted();
    await this.complete(work, successor);
    if (action === 'complete_early') await delay(this.durationOf(attempt, 500, 500));
    return SUCCEEDED;
  }

  private async complete({ item, attempt }: Work, successor?: string): Promise<void> {
    const result = { answers: [...attempt.messages] };
    const { recorded } = await report(this.world, item, { kind: 'complete', result });
    attempt.answer = { at: this.journal.now(), result, successor };
    this.journal.note(`completed [${attempt.messages.join()}], recorded: ${recorded}`);
  }

  private async recordSuccess(all: readonly Work[], killed?: AbortSignal): Promise<void> {
    const [work] = all;
    if (all.length !== 1 || work?.action !== 'succeed' || killed?.aborted) return;
    await this.withRedis((redis) => reportExecutionEnd(redis, liveToken(work.item), SUCCEEDED));
    work.attempt.answer = { at: this.journal.now(), result: undefined };
  }

  /** n8n stores a waiting execution, so it survives a kill. */
  private waitFor(work: Work, execution: string): void {
    const { item, action, attempt } = work;
    const complete = () => {
      // No trigger follows a resumed execution, so the next run may begin before Redis's reply is here.
      this.end(attempt);
      return this.complete(work);
    };
    if (action === 'wait') {
      this.inBackground(delay(this.durationOf(attempt, 300, 1000)).then(complete));
      return;
    }
    const resume = async () => {
      this.waiting.delete(execution);
      if (await this.runInParallel(item, execution)) await complete();
      else this.waiting.set(execution, resume);
    };
    this.waiting.set(execution, resume);
  }

  /** @returns whether the children have ended. Like the node, it runs again when the execution is resumed. */
  private async runInParallel(item: DeliveryItem, execution: string): Promise<boolean> {
    const { group_id: group } = await withPublisher(this.world.broker, (publisher) =>
      fanOut(
        {
          count: 2,
          request: () => childOf(item),
          publisher,
          withRedis: this.withRedis,
          parent: liveToken(item),
          place: 'Run in Parallel 0',
          origin: { name: execution },
        },
        { installation: INSTALLATION, asked: [] },
      ),
    );
    const waiting = { execution, node: 'Run in Parallel' };
    return (await this.withRedis((redis) => takeGroup(redis, group, waiting))) !== undefined;
  }

  private async fanOut(item: DeliveryItem): Promise<string> {
    const sent = await fanOutFrom(this.world, item, { count: 2, request: () => childOf(item) });
    return `join of ${sent.group_id}`;
  }

  /** Hands the run off to its own queue, where it becomes a message of the same conversation. */
  private async handOff({ item, attempt }: Work): Promise<string> {
    const { chat } = dataOf(item);
    const id = `handed-${attempt.messages.at(-1)}`;
    const tenant = item.tenant ?? '';
    const data = { ...(chat !== undefined && { chat }), text: id, action: 'complete' };
    const request = { to: TO_QUEUE, intent: 'say', taskId: id, tenant, data };
    this.journal.handedOff.set(id, { id, tenant, chat, action: 'complete' });
    await handOffFrom(this.world, item, QUEUE, 'yours', { request });
    return id;
  }

  private durationOf({ messages }: Attempt, leastMs: number, spreadMs: number): number {
    return leastMs + seededChance(this.plan.seed)(...messages) * spreadMs;
  }

  /** A resumed execution that fails leaves its run waiting, which the checks report. */
  private inBackground(continuing: Promise<void> | undefined): void {
    continuing?.catch((error: unknown) =>
      this.journal.note(`a resumed execution failed: ${String(error)}`),
    );
  }
}

/** A child has the chat ID of its parent, and must still run beside the conversation. */
function childOf(parent: DeliveryItem): ChildRequest {
  const { chat } = dataOf(parent);
  const data = { ...(chat !== undefined && { chat }) };
  return { to: TO_QUEUE, intent: 'research', tenant: parent.tenant ?? undefined, data };
}
