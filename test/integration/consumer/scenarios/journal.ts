import type { Json } from '../../../../src/core/json';
import type { Happened } from '../../../support/world';
import type { Intake } from './intake';
import type { Message } from './plan';

/** One attempt of a run or an ordinary task. Times are those of `Journal.now()`. */
export interface Attempt {
  /** The same for all attempts and replays of a run. */
  readonly run: string;
  readonly tenant: string | null;
  /** Task IDs of its messages, in the order of `data.messages`. */
  readonly messages: readonly string[];
  /** `data.text` and `data.messages` were put together by the trigger. */
  readonly isMerged: boolean;
  readonly isReplay: boolean;
  readonly startedAt: number;
  endedAt?: number;
  /** It ended the run as a dead letter, unless Start Again withdrew the run. */
  isRejected?: boolean;
  answer?: Answer;
}

export interface Answer {
  readonly at: number;
  readonly result: Json | undefined;
  /** After Fan Out or Hand Off: the task ID of the task that calls the senders back instead. */
  readonly successor?: string | undefined;
}

/** What a scenario has observed: the input of its checks, and a log for tracing a failure. */
export class Journal {
  /** The plan's messages by task ID, in the order of sending. */
  readonly sent = new Map<string, Message>();
  /** The messages that Hand Off sent, by task ID. */
  readonly handedOff = new Map<string, Message>();
  readonly attempts: Attempt[] = [];
  /** Violations that need no check, such as an internal error of a trigger. */
  readonly defects: string[] = [];
  readonly log: string[] = [];
  emptiedAt = Infinity;
  /** When an attempt last began or ended, or a fault was injected. */
  private activeAt = 0;
  private readonly origin = performance.now();

  constructor(readonly intake: Intake) {}

  /** ms since the scenario began. */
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
    // No fault makes Redis unavailable, so this event stands for a script that failed.
    const isRedisError = name === 'unavailable' && event.server === 'redis';
    if (name === 'internal_error' || isRedisError) this.defect(text);
    else this.write(text);
  }

  /** Undefined for a child or a join. */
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
