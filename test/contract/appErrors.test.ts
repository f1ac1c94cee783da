import { join } from 'node:path';

import * as fc from 'fast-check';

import type { RunError } from '../../src/base/domain/outcome';
import { NON_RETRYABLE_STATUSES } from '../../src/base/domain/settings';
import { classifyError, obstacleOf } from '../../src/base/failures/classify';
import { misleadingText } from '../support/data/misleadingTexts';
import { modelRuns } from '../support/jest/seed';
import { type Forked, startForked } from '../support/process/forked';
import { node24 } from '../support/process/programs';
import { type TemporaryFolder, temporaryFolder } from '../support/process/temporaryFolder';
import { APP_ERRORS, google, http, mysql, type Outcome, postgres, smtp } from './appErrorCases';
import type { AppRun } from './appErrorsHost';

const SETTINGS = ['stopWorkflow', 'continueRegularOutput', 'continueErrorOutput'] as const;

let host: Forked<AppRun, RunError | null>;
let home: TemporaryFolder;
beforeAll(async () => {
  home = await temporaryFolder('app-errors');
  const env = { N8N_USER_FOLDER: home.path, N8N_ENCRYPTION_KEY: 'test', N8N_LOG_LEVEL: 'silent' };
  host = await startForked(join(__dirname, 'appErrorsHost.ts'), {}, { execPath: node24(), env });
});
afterAll(async () => {
  await host?.stop();
  await home?.remove();
});

function outcomeOf(error: RunError | null): Outcome | 'done' {
  if (!error) return 'done';
  const errorClass = classifyError(error, NON_RETRYABLE_STATUSES);
  if (errorClass === 'non_retryable' || error.remedy) return 'dead';
  if (errorClass !== 'retryable') return error.dailyQuota ? 'quota' : 'wait';
  const obstacle = obstacleOf({ kind: 'ended', end: { kind: 'failed', error } });
  if (obstacle === 'unavailable') return error.credential === 'Account' ? 'login' : 'outage';
  return obstacle === 'busy' ? 'continue' : 'restart';
}

async function decide(run: AppRun) {
  const error = await host.ask(run);
  return { outcome: outcomeOf(error), waitMs: error?.retryAfterMs, message: error?.message };
}

test.each(APP_ERRORS.map((each) => [each[0], each[1], each[2], each] as const))(
  'with every On Error setting, the outcome of %s after %s is "%s"',
  async (node, _situation, outcome, [, , , fault, seconds]) => {
    const decided = await Promise.all(SETTINGS.map((onError) => decide({ node, fault, onError })));
    expect(decided.map((one) => one.outcome)).toEqual(SETTINGS.map(() => outcome));
    for (const one of decided) {
      if (seconds) expect(Number(one.waitMs) / 1000 / seconds).toBeCloseTo(1, 1);
      else expect(one.waitMs).toBeUndefined();
    }
  },
);

/** Errors that quote the task's text, in the ways in which real servers do. */
const QUOTING: readonly (readonly [AppRun['node'], (text: string) => AppRun['fault']])[] = [
  [
    'Postgres',
    (text) => postgres('query', '22P02', `invalid input syntax for type integer: "${text}"`),
  ],
  [
    'Postgres',
    (text) =>
      postgres(
        'query',
        '23502',
        'null value violates not-null constraint',
        `Failing row contains (7, ${text.slice(0, 64)}, null).`,
      ),
  ],
  [
    'Postgres',
    () => postgres('query', '57P01', 'terminating connection due to administrator command'),
  ],
  ['Postgres', () => postgres('query', '40P01', 'deadlock detected')],
  ['Postgres', () => postgres('login', '53300', 'sorry, too many clients already')],
  ['Postgres', () => ({ kind: 'stopped' })],
  [
    'MySQL',
    (text) => mysql('query', 1062, `Duplicate entry '${text.slice(0, 64)}' for key 'subject'`),
  ],
  [
    'SMTP',
    (text) =>
      smtp('DATA', `550 5.7.1 Message rejected for its subject: ${text.replace(/\s/g, ' ')}`),
  ],
  ['SMTP', (text) => smtp('DATA', `451 4.3.0 Could not scan "${text.replace(/\s/g, ' ')}"`)],
  [
    'Airtable',
    (text) =>
      http(422, {
        error: {
          type: 'INVALID_MULTIPLE_CHOICE_OPTIONS',
          message: `Insufficient permissions to create new select option "${text}"`,
        },
      }),
  ],
  [
    'Supabase',
    (text) =>
      http(409, {
        code: '23505',
        details: `Key (text)=(${text}) already exists.`,
        message: 'duplicate key',
      }),
  ],
  ['Gmail', (text) => google(403, 'forbidden', `Delegation denied for ${text}`)],
  [
    'Notion',
    (text) =>
      http(409, { status: 409, code: 'conflict_error', message: `Conflict while saving: ${text}` }),
  ],
  [
    'GraphQL',
    (text) =>
      http(200, {
        errors: [{ message: `Variable $title got invalid value ${JSON.stringify(text)}` }],
      }),
  ],
  ['HTTP', (text) => http(403, { error: `Not allowed: ${text}`, input: { text } })],
  ['HTTP', (text) => http(500, { message: `${text} could not be saved`, data: { text } })],
  ['HTTP', (text) => http(429, { detail: `Slow down. Last message: '${text}'` })],
  [
    'Code',
    (text) => ({
      kind: 'script',
      description: 'SyntaxError',
      message: `"${text}" is not valid JSON [line 1]`,
    }),
  ],
];

test("no text of a task that a node's error quotes changes the outcome or the wait", async () => {
  const runs = fc.tuple(fc.constantFrom(...QUOTING), fc.constantFrom(...SETTINGS), misleadingText);
  await fc.assert(
    fc.property(runs, async ([[node, faultOf], onError, misleading]) => {
      const [plain, other] = await Promise.all(
        ['My invoice is wrong', misleading].map((text) =>
          decide({ node, onError, text, fault: faultOf(text) }),
        ),
      );
      expect(other).toEqual({ ...plain, message: other?.message });
    }),
    { numRuns: modelRuns(600) },
  );
});

test('the message of Stop and Error counts in full, even if it comes from the task', async () => {
  const run = {
    node: 'Stop and Error',
    fault: { kind: 'silent' },
    onError: 'stopWorkflow',
  } as const;
  expect(await decide({ ...run, text: 'HTTP 404' })).toMatchObject({ outcome: 'dead' });
  expect(await decide({ ...run, text: 'Too many requests, retry in 5 s' })).toMatchObject({
    outcome: 'wait',
    waitMs: 5000,
  });
});
