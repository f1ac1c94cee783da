import type { TaskOutput } from '../../../src/domain/result';

export type JsonOutput = Extract<TaskOutput, { kind: 'json' }>;

/** The output of a last node, for a task that was given no payloads. */
export const outputOf = (json: string, more: Partial<JsonOutput> = {}): JsonOutput => ({
  kind: 'json',
  json,
  hasFiles: false,
  given: [],
  creator: 'the run',
  hasStatusUrl: false,
  ...more,
});
