import { collectMessageScript } from '../../../../../src/engine/conversations/mailbox';
import { acquireLeaseScript } from '../../../../../src/engine/tasks/lifecycle/leases';
import {
  finishTasksScript,
  markDeadLetterPublishedScript,
  markRetryPublishedScript,
  recordDeadLetterScript,
  scheduleRetryScript,
} from '../../../../../src/engine/tasks/lifecycle/taskState';
import { scheduleCheckScript } from '../../../../../src/base/redis/dueSet';
import { endChildScript } from '../../../../../src/engine/groups/progress';
import { takePendingOutcomeScript } from '../../../../../src/engine/tasks/lifecycle/pendingOutcomes';
import { sha1 } from '../../../../support/network/respPieces';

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
 * Returns the step counts at which to kill the process: before the first step, after each step that changes server
 * state, and after the last step. Replies are skipped, because they only change in-memory state that the crash
 * discards.
 */
export function crashPointsOf(steps: readonly string[]): number[] {
  const isAnswer = (step = '') => step === 'confirm' || step.endsWith(' answered');
  const counts = Array.from({ length: steps.length + 1 }, (_, count) => count);
  return counts.filter((count) => count === steps.length || !isAnswer(steps[count - 1]));
}

/**
 * Simulates a process crash. Records the process's Redis and RabbitMQ operations (steps), and blocks all its traffic
 * after a given number of them.
 */
export class CrashPoint {
  readonly steps: string[] = [];
  readonly reached: Promise<void>;
  private isCutOff = false;
  private reach: () => void = () => undefined;

  /**
   * `reached` resolves when traffic is blocked, or when every step has been let through.
   *
   * @param after how many steps to let through before blocking traffic
   * @param all the total number of steps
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
