import type { TaskOutput } from '../../../src/base/domain/result';

export type JsonOutput = Extract<TaskOutput, { kind: 'json' }>;

/** Builds the output of a workflow's last node, by default for a task without payloads. */
export const outputOf = (json: string, more: Partial<JsonOutput> = {}): JsonOutput => ({
  kind: 'json',
  json,
  hasFiles: false,
  given: [],
  creator: 'the run',
  hasStatusUrl: false,
  ...more,
});
