import { UnavailableError } from '../../../base/core/errors';
import { retryWhileUnavailable } from '../../../base/core/retryWhileUnavailable';
import type { LiveToken } from '../../../base/domain/task';
import type { Gap, RetryFrom } from '../../../base/failures/startingPoint';
import type { RedisClient, WithRedis } from '../../../base/redis/client';
import { reserveMemory } from '../../../base/redis/memory';
import { seal, sealKeyOf, unseal } from './seal';
import { isWrite, ROOT, type Step } from './step';
import { type FileAccess, filesOfSteps, StepFiles } from './stepFiles';
import { type StepChanges, StepTree } from './stepTree';
import { appendSteps, type AppendVerdict, type StoredJournal } from './storage';
import { summarize } from './summary';

/** The size limit of one task's journal in Redis, in bytes. */
export const MAX_JOURNAL_BYTES = 8 * 1024 * 1024;
/** The limit on the uncompressed results that an execution holds for its journal, in characters. */
const MAX_RESULTS = 8 * MAX_JOURNAL_BYTES;
/** How long an execution waits for Redis before it goes on without its journal, in ms. */
export const JOURNAL_WAIT_MS = 20_000;
/** The pause after that, so that an outage does not slow down each write. */
const OUTAGE_MS = 60_000;
/** A summary takes time in proportion to the steps, so a long loop renews it only this often, in ms. */
const SUMMARY_MS = 1000;
const FEW_STEPS = 100;

/** What a journal says about the attempt that has written it. */
export interface JournalHead {
  readonly rule: RetryFrom;
  /** Whether a user has chosen to continue a replay. The rule then stays Last Write, whatever Retry From says. */
  readonly isContinued?: true | undefined;
  readonly execution: string;
  /** A digest of the trigger's item. */
  readonly content: string | undefined;
  /** The IDs that the task's files have in `execution`. */
  readonly inputFiles?: readonly string[] | undefined;
}

interface Segment extends StepChanges {
  readonly head?: JournalHead | undefined;
  readonly admitted: readonly string[];
  readonly files?: string | undefined;
  /** Whether the attempt had failed or ended when it wrote this segment. */
  readonly isClosed: boolean;
}

/** The decrypted content of a journal. */
export interface JournalContent {
  readonly head: JournalHead;
  readonly steps: StepTree;
  /** The values that Remove Duplicates has let through, as digests. They outlast a start at the trigger. */
  readonly admitted: readonly string[];
  /** The claim of a payload with copies of the steps' files. The `field` of each copy is the ID of its original. */
  readonly files?: string | undefined;
  readonly isClosed: boolean;
}

/** Returns undefined if the journal cannot be read. */
export function decryptJournal(
  { segments }: StoredJournal,
  token: LiveToken,
  secret: string,
): JournalContent | undefined {
  const [key, steps] = [sealKeyOf(secret, token), new StepTree()];
  try {
    const all = segments.map((sealed) => unseal(key, sealed ?? Buffer.of()) as Segment);
    for (const segment of all) steps.apply(segment);
    const [head, isClosed = false] = [all[0]?.head, all.at(-1)?.isClosed];
    const files = all.findLast((segment) => segment.files)?.files;
    return (
      head && { head, steps, files, isClosed, admitted: all.flatMap(({ admitted }) => admitted) }
    );
  } catch {
    return undefined;
  }
}

export interface JournalOptions {
  readonly steps?: StepTree | undefined;
  readonly admitted?: JournalContent['admitted'] | undefined;
  readonly files?: JournalContent['files'];
  /** If set, a failed attempt keeps the files of its LLM steps and writes. */
  readonly keepsFiles?: FileAccess | undefined;
  readonly withRedis: WithRedis;
  readonly token: LiveToken;
  readonly secret: string;
  readonly head: JournalHead;
  /** Set if no steps are to be stored. */
  readonly gap?: Gap | undefined;
  /** The journal in Redis, if the attempt has read it. */
  readonly stored?: StoredJournal | undefined;
}

/** The journal of the attempt that is running: its steps in memory, and their copy in Redis. */
export class Journal {
  readonly head: JournalHead;
  readonly steps: StepTree;
  readonly admitted: string[];
  /** Whether another attempt has taken the task over. */
  isSuperseded = false;

  private gap: Gap | undefined;
  private readonly files: StepFiles | undefined;
  private hasEnded = false;
  /** Whether Redis has this attempt's earlier segments. */
  private isWriter: boolean;
  private bytes: number;
  private resultLength = 0;
  private admittedStored = 0;
  private readonly deferred = new Map<Step, () => Partial<Step>>();
  private readonly seenClaim: string;
  private next = { claims: false, closes: false };
  private saving: Promise<void> = Promise.resolve();
  private summarizedAt = -Infinity;
  private pausedUntil = 0;
  private key: Buffer | undefined;
  private readonly withRedis: WithRedis;
  private readonly token: LiveToken;
  private readonly secret: string;

  constructor({ withRedis, token, secret, head, stored, ...content }: JournalOptions) {
    [this.withRedis, this.token, this.secret, this.head] = [withRedis, token, secret, head];
    this.steps = content.steps ?? new StepTree();
    this.admitted = [...(content.admitted ?? [])];
    this.gap = content.gap;
    this.files = content.keepsFiles && new StepFiles(content.keepsFiles, content.files);
    this.seenClaim = stored?.claim ?? '';
    this.isWriter = stored?.writer === token.fence;
    const segments = (this.isWriter && stored?.segments) || [];
    this.bytes = segments.reduce((sum, segment) => sum + (segment?.length ?? 0), 0);
    if (this.isWriter) this.admittedStored = this.admitted.length;
  }

  /** Notes that a step has changed. `describe` adds its costly fields when they are needed, which they rarely are. */
  put(step: Step, describe?: () => Partial<Step>): void {
    this.steps.put(step);
    if (describe) this.deferred.set(step, describe);
    else this.deferred.delete(step);
  }

  /** Adds the costly fields to a step. If they take too much memory or cannot be serialised, the journal is full. */
  complete(step: Step): void {
    const describe = this.deferred.get(step);
    this.deferred.delete(step);
    if (!describe || this.resultLength > MAX_RESULTS) return;
    try {
      Object.assign(step, describe());
      this.resultLength += step.result?.length ?? 0;
      if (this.resultLength > MAX_RESULTS) this.markFull();
    } catch {
      this.markFull();
    }
  }

  /** Stops storing steps, because one of them is too large. */
  markFull(): void {
    this.gap ??= 'full';
  }

  /**
   * Stores the changes so far. Calls that overlap share a command. Never rejects: while Redis is unavailable, the
   * changes wait for a later call.
   *
   * @param reason `claim` before a write starts and after it has finished; `close` if the attempt may end here
   */
  save(reason?: 'claim' | 'close'): Promise<void> {
    this.next.claims ||= reason === 'claim';
    this.next.closes = reason === 'close';
    return (this.saving = this.saving.then(() => this.flush()));
  }

  /** Returns whether an execution that finds another attempt's journal after a wait must stop. */
  async checkSuperseded(): Promise<boolean> {
    const question = {
      segment: Buffer.of(),
      isWhole: false,
      claims: false,
      seenClaim: '',
      gap: undefined,
      summary: undefined,
    };
    const [verdict] = await this.withRedis((redis) => appendSteps(redis, this.token, question));
    return (this.isSuperseded = verdict !== 'ended');
  }

  private async flush(): Promise<void> {
    const { claims, closes } = this.next;
    const isNeeded = claims || closes || !this.isWriter || this.steps.hasChanges;
    const isPaused = performance.now() < this.pausedUntil && !closes;
    if (!isNeeded || isPaused || this.hasEnded || this.isSuperseded) return;
    this.next = { claims: false, closes: false };
    const append = () => this.withRedis((redis) => this.append(redis, claims, closes));
    try {
      if (closes && !this.gap) await this.keepFiles();
      const verdict = await retryWhileUnavailable(append, { limitMs: JOURNAL_WAIT_MS });
      this.hasEnded = verdict === 'ended';
      this.isSuperseded = verdict === 'superseded';
    } catch (error) {
      if (error instanceof UnavailableError) this.pausedUntil = performance.now() + OUTAGE_MS;
    }
  }

  private async keepFiles(): Promise<void> {
    const { files, token, head } = this;
    if (!files) return;
    const paid = this.steps.below(ROOT).filter(({ effect }) => effect === 'llm' || isWrite(effect));
    for (const step of paid) this.complete(step);
    const made = filesOfSteps(this.steps, paid).filter(({ id }) => !head.inputFiles?.includes(id));
    await files.keep(this.withRedis, token, made);
  }

  private async append(
    redis: RedisClient,
    claims: boolean,
    closes: boolean,
  ): Promise<AppendVerdict> {
    const isWhole = !this.isWriter;
    // Unless this segment is stored, the next one must have all steps.
    this.isWriter = false;
    const changes = this.steps.takeChanges(isWhole);
    const admitted = this.admitted.slice(isWhole ? 0 : this.admittedStored);
    this.admittedStored = this.admitted.length;
    const rest = {
      head: isWhole ? this.head : undefined,
      admitted,
      files: this.files?.claim,
      isClosed: closes,
    };
    for (const step of this.gap ? [] : changes.steps) this.complete(step);
    const key = (this.key ??= sealKeyOf(this.secret, this.token));
    let segment = this.gap ? undefined : seal(key, { ...changes, ...rest });
    if (segment && !(await this.hasRoom(redis, segment.length, isWhole))) this.markFull();
    const { gap, seenClaim } = this;
    if (gap || !segment) segment = seal(key, { ...NO_CHANGES, ...rest });
    const [verdict, bytes = 0] = await appendSteps(redis, this.token, {
      segment,
      isWhole,
      // An attempt without the steps would start at the trigger, and its claim would stop one that is nearly done.
      claims: claims && !gap,
      seenClaim,
      gap,
      summary: this.summaryIfDue(isWhole || closes),
    });
    [this.isWriter, this.bytes] = [verdict === 'stored', bytes];
    return verdict === 'resend' ? await this.append(redis, claims, closes) : verdict;
  }

  private async hasRoom(redis: RedisClient, bytes: number, isWhole: boolean): Promise<boolean> {
    if (bytes + (isWhole ? 0 : this.bytes) > MAX_JOURNAL_BYTES) return false;
    return (await reserveMemory(redis, bytes)).kind === 'reserved';
  }

  private summaryIfDue(isDue: boolean) {
    const now = performance.now();
    if (!isDue && this.steps.size > FEW_STEPS && now < this.summarizedAt + SUMMARY_MS)
      return undefined;
    this.summarizedAt = now;
    return summarize(this.steps, this.head.rule);
  }
}

const NO_CHANGES: StepChanges = { steps: [], dropped: [], reached: [], last: undefined };
