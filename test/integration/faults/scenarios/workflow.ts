import { setTimeout as delay } from 'node:timers/promises';

import type { DeliveryItem } from '../../../../src/base/domain/host';
import type { RunEnd } from '../../../../src/base/domain/outcome';
import type { ChildRequest } from '../../../../src/engine/groups/children';
import { takeGroup } from '../../../../src/engine/groups/continuation';
import { fanOut } from '../../../../src/engine/groups/fanOut';
import { withPublisher } from '../../../../src/base/rabbitmq/publisher';
import { type WithRedis, withRedisOf } from '../../../../src/base/redis/client';
import { reportExecutionEnd } from '../../../../src/engine/tasks/outcomes/reportOutcome';
import { followExecution } from '../../../../src/engine/tasks/execution/runningExecution';
import { watchForStop } from '../../../../src';
import { failure } from '../../../support/engine/failingRuns';
import {
  fanOutFrom,
  backlogKeyIn,
  handOffFrom,
  liveToken,
  report,
  SUCCEEDED,
} from '../../../support/engine/groups';
import { seededChance } from '../../../support/llm/provider/chance';
import type { World } from '../../../support/engine/world';
import type { Attempt, Journal } from './journal';
import { type Action, type Plan, QUEUE } from './plan';

export const INSTALLATION = 'scenario';

/** A task's `data`. `messages` is present only if the task answers the messages of a conversation. */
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

/**
 * A mock of n8n running a workflow. It calls the engine as the nodes and hooks do, and records attempts in the journal.
 */
export class Workflow {
  /** Set before dead letters are replayed, so that runs with the `reject` action succeed from then on. */
  isReplaying = false;
  private executions = 0;
  /** The resume functions of executions that are waiting at Run in Parallel, by execution ID. */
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
    if (this.plan.options.batchesPerTenant && new Set(items.map(({ tenant }) => tenant)).size > 1) {
      this.journal.defects.push(`the batch of ${execution} mixes tenants`);
    }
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
    // Record the success in Redis and in the test's journal in one step. If the process were killed with only the
    // journal updated, the engine would rightly rerun the task, and the checks would report a false duplicate.
    if (end.kind === 'succeeded') await this.recordSuccess(all, killed);
    // n8n saves a waiting execution before the lifecycle hook (`followed.ended`) runs. The execution can therefore
    // resume even if the process is killed during that hook.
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
    const id = item.intent === 'join' ? `join of ${String(backlogKeyIn(item)?.id)}` : item.task_id;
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
    // In a batch, every item must report its own outcome. The three actions below wait or report nothing, so replace
    // them with `complete`.
    for (const work of all) {
      const waits = ['succeed', 'wait', 'run_in_parallel'].includes(work.action);
      const end = await this.act(waits ? { ...work, action: 'complete' } : work, execution, killed);
      if (end.kind !== 'failed') continue;
      this.end(work.attempt);
      await report(this.world, work.item, { kind: 'fail', error: end.error });
    }
    return SUCCEEDED;
  }

  /**
   * Simulates an LLM request. Throws if the process is killed meanwhile, or if a new chat message stops the execution
   * (Restart With All Messages).
   */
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

  /**
   * Arranges for a waiting execution to resume. It resumes even if its process is killed, because n8n saves waiting
   * executions.
   */
  private waitFor(work: Work, execution: string): void {
    const { item, action, attempt } = work;
    const complete = () => {
      // Mark the attempt as ended before completing the task. No trigger tracks a resumed execution, so the next run
      // may start before `this.complete` returns. The test would then wrongly see two runs at once.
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

  /** Mocks the Run in Parallel node, which runs again on each resume. Returns whether all children have ended. */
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

  /**
   * Simulates the Hand Off operation with the task's own queue as the target. The new task becomes a message of the
   * same conversation.
   */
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

  /** Logs the error if a resumed execution fails. Its task then never ends, so the scenario's final checks fail. */
  private inBackground(continuing: Promise<void> | undefined): void {
    continuing?.catch((error: unknown) =>
      this.journal.note(`a resumed execution failed: ${String(error)}`),
    );
  }
}

/**
 * Builds a child task with its parent's chat ID. The child must still run as an ordinary task, outside the
 * conversation.
 */
function childOf(parent: DeliveryItem): ChildRequest {
  const { chat } = dataOf(parent);
  const data = { ...(chat !== undefined && { chat }) };
  return { to: TO_QUEUE, intent: 'research', tenant: parent.tenant ?? undefined, data };
}
