import { collectMessageScript } from '../../../../src/conversations/mailbox';
import { acquireLeaseScript } from '../../../../src/tasks/leases';
import {
  finishTasksScript,
  markDeadLetterPublishedScript,
  markRetryPublishedScript,
  recordDeadLetterScript,
  scheduleRetryScript,
} from '../../../../src/tasks/taskState';
import { scheduleCheckScript } from '../../../../src/redis/dueSet';
import { endChildScript } from '../../../../src/groups/progress';
import { takePendingOutcomeScript } from '../../../../src/tasks/pendingOutcomes';
import { sha1 } from '../../../support/respPieces';

const SCRIPTS = [
  collectMessageScript,
  acquireLeaseScript,
  takePendingOutcomeScript,
  finishTasksScript,
  scheduleRetryScript,
  markRetryPublishedScript,
  recordDeadLetterScript,
  markDeadLetterPublishedScript,
  endChildScript,
  scheduleCheckScript,
];

export const SCRIPT_NAMES = new Map(SCRIPTS.map(({ name, lua }) => [sha1(lua), name]));

const STEPS = new Set([
  'publish',
  'confirm',
  'ack',
  ...SCRIPTS.flatMap(({ name }) => [name, `${name} answered`]),
]);

/**
 * After how many steps a process is killed: after all of them, and after each that changes something in a server. What an
 * answer changes in the process is lost with it.
 */
export function crashPointsOf(steps: readonly string[]): number[] {
  const isAnswer = (step = '') => step === 'confirm' || step.endsWith(' answered');
  const counts = Array.from({ length: steps.length + 1 }, (_, count) => count);
  return counts.filter((count) => count === steps.length || !isAnswer(steps[count - 1]));
}

/** A moment between two steps of a process. After it, nothing that the process sends arrives. */
export class CrashPoint {
  readonly steps: string[] = [];
  readonly reached: Promise<void>;
  private isCutOff = false;
  private reach: () => void = () => undefined;

  /**
   * @param after the number of steps that happen
   * @param all the number of steps until the end, after which no further one is awaited
   */
  constructor(
    private readonly after: number,
    private readonly all: number,
    private readonly onStep: (step: string) => void,
  ) {
    this.reached = new Promise((resolve) => (this.reach = resolve));
  }

  readonly mayPass = (name: string | undefined): boolean => {
    if (this.isCutOff) return false;
    if (name === undefined || !STEPS.has(name)) return true;
    if (this.steps.length === this.after) {
      this.isCutOff = true;
      this.reach();
      return false;
    }
    this.steps.push(name);
    this.onStep(name);
    if (this.steps.length === this.all) this.reach();
    return true;
  };
}
