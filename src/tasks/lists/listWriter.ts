import { ClosedError, closeWithTimeout } from '../../core/retryWhileUnavailable';
import { Sweeper } from '../../core/sweeper';
import type { ConsumerSettings } from '../../domain/settings';
import type { Loaded, Task, WorkflowName } from '../../domain/task';
import { titleOf } from '../../domain/taskTitle';
import type { RedisClient } from '../../redis/client';
import { luaScript } from '../../redis/script';
import { type InputEntry, inputEntryOf, storeInputs } from './inputs';
import { listKey, MAX_LISTED, reconcile, relist, TASKS_PER_CALL } from './relist';

export interface ListWriterOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly settings: ConsumerSettings;
  readonly workflow: WorkflowName;
  /** Whether to store a masked excerpt of each task's input, and a title taken from it. By default neither is stored. */
  readonly storesInput?: boolean | undefined;
}

/** How long changes are collected, ms. */
const FLUSH_MS = 250;
const RECONCILE_EVERY_MS = 60_000;
/** Inputs that wait in memory while Redis is unavailable. */
const MAX_PENDING_INPUTS = 2000;

/** Keeps the task lists and stored inputs of a consumer's queue up to date: see `relist.ts`. No task waits for it. */
export class ListWriter {
  private changedKeys = new Set<string>();
  private inputs: InputEntry[] = [];
  private timer: NodeJS.Timeout | undefined;
  private flushing: Promise<void> | undefined;
  private readonly sweeper: Sweeper;

  constructor(private readonly options: ListWriterOptions) {
    const sweep = () => reconcile(options.redis, options.queueId);
    this.sweeper = new Sweeper(RECONCILE_EVERY_MS, sweep, () => undefined);
  }

  /** The fields of the task record that describe a task, as names and values. */
  fieldsOf({ key, reference: { task_id: taskId, ref, tenant, data } }: Task): string[] {
    const { workflow, storesInput } = this.options;
    const fields: string[] = [];
    const title = storesInput && data && titleOf(data);
    if (taskId !== key) fields.push('task_id', taskId);
    if (ref) fields.push('ref', ref);
    if (tenant) fields.push('tenant', tenant);
    if (title) fields.push('title', title);
    if (workflow.id) fields.push('workflow', workflow.id);
    return fields;
  }

  /** Written at once, so that the tasks are not lost from the lists if this process is killed. */
  leased(tasks: readonly Task[]): void {
    if (tasks.length === 0) return;
    const { redis, queueId, settings } = this.options;
    const keys = tasks.map(({ key }) => key);
    const args = [MAX_LISTED, 2 * settings.deduplicationMs + settings.taskTimeoutMs, ...keys];
    redis
      .run(listRunningScript, [listKey(redis, queueId, 'running')], args)
      .catch(() => keys.forEach((key) => this.changed(key)));
    for (const task of tasks) this.addInput(task, task);
  }

  /** The message of a task that may have been canceled before its first delivery has arrived. */
  canceled(task: Task): void {
    this.addInput(task, task);
    this.changed(task.key);
  }

  /** Replaces the input of a task whose data was not in its message. */
  loaded(task: Task, loaded: Loaded): void {
    if (loaded.payload !== undefined || task.reference.data_claim) this.addInput(task, loaded);
  }

  /** The state of a task may have changed. */
  changed(key: string): void {
    if (this.changedKeys.size < MAX_LISTED) this.changedKeys.add(key);
    if (this.changedKeys.size === TASKS_PER_CALL) void this.flush();
    this.schedule();
  }

  /** Writes what is left, without waiting for a Redis that is unavailable. */
  async stop(): Promise<void> {
    this.sweeper.stop();
    if (!this.timer && !this.flushing) return;
    await closeWithTimeout(this.flush().then(() => this.flush()));
  }

  private addInput(task: Task, loaded: Pick<Loaded, 'reference' | 'payload'>): void {
    const hasRoom = this.options.storesInput && this.inputs.length < MAX_PENDING_INPUTS;
    const entry = hasRoom && inputEntryOf(task, loaded);
    if (!entry) return;
    this.inputs.push(entry);
    this.schedule();
  }

  private schedule(): void {
    this.timer ??= setTimeout(() => void this.flush(), FLUSH_MS).unref();
  }

  /** One write at a time, so that the inputs of a task are stored in order. Does not reject. */
  private flush(): Promise<void> {
    clearTimeout(this.timer);
    this.timer = undefined;
    return (this.flushing ??= this.write().then((isWritten) => {
      this.flushing = undefined;
      if (isWritten && this.changedKeys.size >= TASKS_PER_CALL) void this.flush();
      else if (this.changedKeys.size > 0 || this.inputs.length > 0) this.schedule();
    }));
  }

  private async write(): Promise<boolean> {
    const { redis, queueId } = this.options;
    const { changedKeys, inputs } = this;
    this.changedKeys = new Set();
    this.inputs = [];
    try {
      // First, so that the inputs of tasks that have ended make room for the new ones.
      await relist(redis, queueId, [...changedKeys]);
      await storeInputs(redis, queueId, inputs);
      return true;
    } catch (error) {
      if (error instanceof ClosedError) return false;
      this.changedKeys = new Set([...changedKeys, ...this.changedKeys].slice(-MAX_LISTED));
      this.inputs = [...inputs, ...this.inputs].slice(-MAX_PENDING_INPUTS);
      return false;
    }
  }
}

const listRunningScript = luaScript(__dirname, 'listRunning');
