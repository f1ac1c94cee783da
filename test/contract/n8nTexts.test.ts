import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import { readRunError } from '../../nodes/lib/executions/runError';
import { N8N_TEXTS, type N8nText, wordingsOf } from '../../nodes/lib/n8nInternals/access/n8nTexts';
import { N8N_SERVICES, type N8nService } from '../../nodes/lib/n8nInternals/access/services';
import { classifyError, isServerUnavailable } from '../../src/base/failures/classify';
import { runBesideN8n } from '../support/n8n/n8nProcess';

/* Searches the code of the installed n8n, without starting it. `npm run test:matrix` does so for every n8n it tests. */

interface Wanted extends N8nService {
  readonly texts: readonly string[];
}

const SEARCH = readFileSync(join(__dirname, 'searchN8n.cjs'), 'utf8');

/** Describes each entry that the installed n8n should have, but lacks. */
function missing(wanted: readonly Wanted[], table: string): string[] {
  const reply = runBesideN8n(SEARCH, JSON.stringify(wanted));
  const { version, found } = JSON.parse(reply) as { version: string; found: boolean[] };
  const isExpected = (since = '0') => version.localeCompare(since, 'en', { numeric: true }) >= 0;
  return wanted
    .filter(({ since }, at) => !found[at] && isExpected(since))
    .map(
      ({ from, texts }) =>
        `n8n ${version} has no "${texts.join('" or "')}" in ${from.join(' or ')}. Add its new wording or place to ${table}.`,
    );
}

test('n8n has every text that the package recognises', () => {
  const wanted = Object.values<N8nText>(N8N_TEXTS).map(({ wordings, continues = '', ...rest }) => ({
    ...rest,
    texts: wordings.map((text) => text + continues),
  }));
  expect(missing(wanted, 'nodes/lib/n8nInternals/access/n8nTexts.ts')).toEqual([]);
});

test('n8n has every service that the package loads', () => {
  const wanted = Object.entries<N8nService>(N8N_SERVICES).map(([name, service]) => ({
    ...service,
    texts: [`class ${name} `],
  }));
  expect(missing(wanted, 'nodes/lib/n8nInternals/access/services.ts')).toEqual([]);
});

test('a text or module that n8n lacks is reported, unless only a later n8n has it', () => {
  const wanted = [
    { from: ['n8n-workflow'], texts: ['no such text'] },
    { from: ['../dist/no-such-module'], texts: ['class'], since: '2.0.0' },
    { from: ['no-such-package'], texts: ['class'], since: '100.0.0' },
  ];
  expect(missing(wanted, 'the table')).toEqual([
    expect.stringContaining('has no "no such text" in n8n-workflow'),
    expect.stringContaining('has no "class" in ../dist/no-such-module'),
  ]);
});

describe('the patterns for any server', () => {
  const OFFLINE = [
    'offline',
    'serverOffline',
    'timedOut',
    'unknownHost',
    'databaseRefused',
    500,
    502,
    503,
    504,
  ] as const;

  test.each(OFFLINE.flatMap(wordingsOf))('take "%s" for an unavailable server', (message) => {
    expect(isServerUnavailable(readRunError(message))).toBe(true);
  });

  test.each(wordingsOf('rateLimit'))('take "%s" for a rate limit', (message) => {
    expect(classifyError(readRunError(message), [])).toBe('rate_limited');
  });

  test.each(wordingsOf('invalid'))('do not retry a %s', (name) => {
    expect(classifyError(readRunError({ name }), [])).toBe('non_retryable');
  });

  test('read the status and body that HTTP Request quotes', () => {
    const message = `400 - ${JSON.stringify('{"error":{"code":"insufficient_quota"}}')}`;
    const error = readRunError({ messages: [message] });
    expect(error).toMatchObject({ httpStatus: 400, refusal: 'closed' });
  });
});
