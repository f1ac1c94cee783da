import type { Json } from '../../../../src/base/core/json';
import type { Happened } from '../../../support/engine/world';
import type { Intake } from './intake';
import type { Message } from './plan';

/** One attempt of a conversation's run or of an ordinary task. Timestamps come from `Journal.now()`. */
export interface Attempt {
  /** Identifies the run across all of its attempts and replays. */
  readonly run: string;
  readonly tenant: string | null;
  /** The task IDs of the run's messages, in the order of `data.messages`. */
  readonly messages: readonly string[];
  /** Whether the trigger merged chat messages into `data.text` and `data.messages`. */
  readonly isMerged: boolean;
  readonly isReplay: boolean;
  readonly startedAt: number;
  endedAt?: number;
  /**
   * Whether the attempt failed permanently. The run is then dead-lettered, unless a new message has already replaced
   * the run (Restart With All Messages).
   */
  isRejected?: boolean;
  answer?: Answer;
}

export interface Answer {
  readonly at: number;
  readonly result: Json | undefined;
  /** After Fan Out or Hand Off, the ID of the task that takes over this task's callbacks. */
  readonly successor?: string | undefined;
}

/** Records what happens in a scenario, as input for the checks and as a log for debugging failures. */
export class Journal {
  /** The messages that the scenario has sent, by task ID, in the order of sending. */
  readonly sent = new Map<string, Message>();
  /** The messages that Hand Off sent, by task ID. */
  readonly handedOff = new Map<string, Message>();
  readonly attempts: Attempt[] = [];
  /** Violations that are recorded as they occur, such as a trigger's internal error. */
  readonly defects: string[] = [];
  readonly log: string[] = [];
  emptiedAt = Infinity;
  /** When an attempt last began or ended, or a fault was injected. */
  private activeAt = 0;
  private readonly origin = performance.now();

  constructor(readonly intake: Intake) {}

  /** Returns the time since the scenario started, in ms. */
  now(): number {
    return performance.now() - this.origin;
  }

  get idleMs(): number {
    return this.now() - this.activeAt;
  }

  note(text: string): void {
    this.activeAt = this.now();
    this.write(text);
  }

  defect(text: string): void {
    this.defects.push(text);
    this.write(`DEFECT ${text}`);
  }

  event(trigger: string, happened: Happened): void {
    const { name, event } = happened;
    this.intake.event(trigger, happened);
    const text = `${trigger} ${name} ${JSON.stringify(event)}`;
    // No injected fault takes Redis down, so an `unavailable` event for Redis means that a Lua script failed.
    const isRedisError = name === 'unavailable' && event.server === 'redis';
    if (name === 'internal_error' || isRedisError) this.defect(text);
    else this.write(text);
  }

  /** Returns the message with this task ID, or `undefined` for a child or join task. */
  message(id: string): Message | undefined {
    return this.sent.get(id) ?? this.handedOff.get(id);
  }

  attemptsOf(message: string): Attempt[] {
    return this.attempts.filter(({ messages }) => messages.includes(message));
  }

  answerOf(message: string): Answer | undefined {
    return this.attemptsOf(message).find(({ answer }) => answer)?.answer;
  }

  private write(text: string): void {
    this.log.push(`${this.now().toFixed().padStart(6)} ${text}`);
  }
}
