import { chunksOf } from '../../../base/core/chunks';
import { ClosedError } from '../../../base/core/errors';
import type { Job } from '../../../base/core/jobs';
import type { ConsumerSettings } from '../../../base/domain/settings';
import type { Loaded, Task, WorkflowName } from '../../../base/domain/task';
import { titleOf } from '../../../base/domain/taskTitle';
import type { RedisClient } from '../../../base/redis/client';
import { luaScript } from '../../../base/redis/script';
import { lua } from '../../../base/redis/scriptTypes';
import { type InputEntry, inputEntryOf, storeInputs } from './inputs';
import { listKey, MAX_LISTED, reconcile, relist, TASKS_PER_CALL } from './relist';

export interface ListWriterOptions {
  readonly redis: RedisClient;
  readonly queueId: string;
  readonly settings: ConsumerSettings;
  readonly workflow: WorkflowName;
  /** Whether to store a masked excerpt of each task's input, and a title taken from it. By default neither is stored. */
  readonly storesInput?: boolean | undefined;
  /** Runs `flushJob` within the given time in ms. */
  flushIn(ms: number): void;
}

/** Buffered changes are flushed after `FLUSH_MS`, or as soon as there are `FLUSH_SIZE` of them. */
const FLUSH_MS = 250;
const FLUSH_SIZE = 2000;
/** Buffer size that indicates high load (about 400 tasks a second). Writes to the `running` list are then deferred. */
const BURST_SIZE = 100;
const RECONCILE_EVERY_MS = 60_000;
/** Maximum number of input excerpts buffered in memory while Redis is unavailable. */
const MAX_PENDING_INPUTS = 2 * FLUSH_SIZE;

/** Updates a queue's task lists and stored inputs in the background, without delaying tasks. See `relist.ts`. */
export class ListWriter {
  private changedKeys = new Set<string>();
  /** Tasks that were leased under high load and are in no list yet. They move to `doneKeys` when they succeed. */
  private unlistedKeys = new Set<string>();
  private doneKeys: string[] = [];
  /** Tenants that the next flush will add to the tenant list. */
  private readonly tenants = new Set<string>();
  private inputs: InputEntry[] = [];
  private isFlushing = false;
  /** Set after a failed flush, so that the next try waits for `FLUSH_MS` even if the buffer is full. */
  private hasFailed = false;

  constructor(private readonly options: ListWriterOptions) {}

  /** Writes the buffered changes. A job never runs concurrently with itself, so inputs are stored in order. */
  flushJob(): Job {
    return {
      hasUnwritten: () => this.hasUnwritten,
      run: async () => {
        this.isFlushing = true;
        this.hasFailed = !(await this.write());
        this.isFlushing = false;
        if (this.hasUnwritten) this.schedule();
      },
    };
  }

  /** Corrects the lists from the task records. */
  repairJob(): Job {
    const { redis, queueId } = this.options;
    return { everyMs: RECONCILE_EVERY_MS, isQuiet: true, run: () => reconcile(redis, queueId) };
  }

  /** Returns the descriptive fields for a task's record, as a flat list of names and values. */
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

  /**
   * Adds newly leased tasks to the `running` list immediately, so that they are listed even if this process is killed.
   * Under high load they wait for the next flush instead, by which time most have ended.
   */
  leased(tasks: readonly Task[]): void {
    if (tasks.length === 0) return;
    for (const task of tasks) this.addInput(task, task);
    const keys = tasks.map(({ key }) => key);
    if (this.pending < BURST_SIZE || this.pending >= MAX_LISTED) {
      this.add('running', keys).catch(() => keys.forEach((key) => this.changed(key)));
    } else {
      for (const key of keys) this.unlistedKeys.add(key);
      this.schedule();
    }
  }

  /**
   * Schedules a task's move to the `done` list. If it was never listed as running, it can usually be added directly,
   * without reading its record.
   */
  succeeded({ key, reference: { tenant } }: Task): void {
    const isUnlisted = this.unlistedKeys.delete(key);
    if (isUnlisted && (!tenant || this.tenants.has(tenant))) {
      this.doneKeys.push(key);
      return this.schedule();
    }
    if (tenant) this.tenants.add(tenant);
    this.changed(key);
  }

  /**
   * Adds an already cancelled task to the task lists when its message arrives. Also stores its input, which is missing
   * if the task was cancelled while queued.
   */
  canceled(task: Task): void {
    this.addInput(task, task);
    this.changed(task.key);
  }

  /** Replaces a task's stored input after its data or payload has been loaded from Redis. */
  loaded(task: Task, loaded: Loaded): void {
    if (loaded.payload !== undefined || task.reference.data_claim) this.addInput(task, loaded);
  }

  /** Schedules a list update for a task whose state may have changed. */
  changed(key: string): void {
    if (this.changedKeys.size < MAX_LISTED) this.changedKeys.add(key);
    this.schedule();
  }

  private addInput(task: Task, loaded: Pick<Loaded, 'reference' | 'payload'>): void {
    const hasRoom = this.options.storesInput && this.inputs.length < MAX_PENDING_INPUTS;
    const entry = hasRoom && inputEntryOf(task, loaded);
    if (!entry) return;
    this.inputs.push(entry);
    this.schedule();
  }

  private get pending(): number {
    return this.changedKeys.size + this.unlistedKeys.size + this.doneKeys.length;
  }

  private get hasUnwritten(): boolean {
    return this.pending > 0 || this.inputs.length > 0;
  }

  private async add(state: 'running' | 'done', keys: readonly string[]): Promise<void> {
    const { redis, queueId, settings } = this.options;
    const ttlMs = 2 * settings.deduplicationMs + settings.taskTimeoutMs;
    const list = listKey(redis, queueId, state);
    for (const taskKeys of chunksOf(keys, TASKS_PER_CALL)) {
      await addToListScript.run(redis, { list }, { maxLength: MAX_LISTED, ttlMs, taskKeys });
    }
  }

  private schedule(): void {
    const isDue = this.pending >= FLUSH_SIZE && !this.hasFailed && !this.isFlushing;
    this.options.flushIn(isDue ? 0 : FLUSH_MS);
  }

  /** @returns whether the changes were written. Never rejects. */
  private async write(): Promise<boolean> {
    const { redis, queueId } = this.options;
    const { doneKeys, inputs } = this;
    const changedKeys = new Set([...this.changedKeys, ...this.unlistedKeys]);
    this.unlistedKeys = new Set();
    this.doneKeys = [];
    this.tenants.clear();
    this.changedKeys = new Set();
    this.inputs = [];
    try {
      // Write the `done` list before calling `relist`. If a new task has reused a finished task's key, `relist` then
      // moves that key from `done` to the correct list.
      await this.add('done', doneKeys);
      // Update the task lists first. Storing new task inputs may evict old inputs, and the eviction needs to know which
      // tasks have finished.
      await relist(redis, queueId, [...changedKeys]);
      await storeInputs(redis, queueId, inputs);
      return true;
    } catch (error) {
      if (error instanceof ClosedError) return false;
      this.changedKeys = new Set(
        [...doneKeys, ...changedKeys, ...this.changedKeys].slice(-MAX_LISTED),
      );
      this.inputs = [...inputs, ...this.inputs].slice(-MAX_PENDING_INPUTS);
      return false;
    }
  }
}

const addToListScript = luaScript(__dirname, 'addToList', {
  keys: { list: lua.key },
  args: { maxLength: lua.number, ttlMs: lua.number, taskKeys: lua.list(lua.text) },
});
