import type { ITriggerFunctions } from 'n8n-workflow';

import { recordStartFailure, type StartFailure, Sweeper, withRedis } from '../../../src/internal';
import { readRedisSettings } from '../forms/credentials';
import { triggerErrorOf } from '../forms/errors';

export const STARTS_AUTOMATICALLY = 'The trigger starts automatically once the cause is fixed.';
export const PUBLISH_AGAIN = 'Once the cause is fixed, publish the workflow again.';

const RENEW_MS = 10_000;

export const triggerIdOf = (context: ITriggerFunctions): string =>
  `${context.getWorkflow().id ?? ''}/${context.getNode().id}`;

type Details = Pick<StartFailure, 'queue' | 'vhost' | 'reason' | 'hint'>;

/**
 * Stores in Redis why a trigger has not started, and renews that record periodically until `end` is called. If Redis is
 * unavailable, a later renewal writes the record.
 */
export class StartReport {
  private readonly since = new Date().toISOString();
  private isSaved = false;
  private isEnded = false;
  /** Writes never overlap, so a slow renewal cannot restore a record that `end` has removed. */
  private readonly writer = new Sweeper(RENEW_MS, () => this.write());

  constructor(
    private context: ITriggerFunctions,
    private details: Details,
  ) {
    this.writer.request();
  }

  update(context: ITriggerFunctions, details: Details): void {
    const isChanged = details.reason !== this.details.reason;
    this.context = context;
    this.details = details;
    if (isChanged) this.writer.request();
  }

  /**
   * Saves a failed execution, at most once. Unlike the editor's notification, a failed execution persists and triggers
   * the error workflow.
   */
  saveExecution(): void {
    if (this.isSaved) return;
    this.isSaved = true;
    const { reason, hint } = this.details;
    // `saveFailedExecution` does not exist before n8n 2.7.
    const { saveFailedExecution }: Partial<ITriggerFunctions> = this.context;
    saveFailedExecution?.(triggerErrorOf(this.context, `${reason} ${hint}`));
  }

  end(): void {
    this.isEnded = true;
    this.writer.stop();
    this.writer.request();
  }

  private async write(): Promise<void> {
    const { context, details, since } = this;
    const { id, name = '' } = context.getWorkflow();
    const failure = { ...details, workflow: { id, name }, node: context.getNode().name, since };
    const trigger = `${context.getInstanceId()}/${triggerIdOf(context)}`;
    await withRedis(await readRedisSettings(context), (redis) =>
      recordStartFailure(redis, trigger, this.isEnded ? undefined : failure),
    );
  }
}
