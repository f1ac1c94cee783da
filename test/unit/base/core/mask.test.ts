import * as fc from 'fast-check';

import { mask, MASK_RULES, maskProse } from '../../../../src/base/core/mask';
import { expectCpuBelow } from '../../../support/time/cpuTime';
import { expectLinearTime, takesLinearTime } from '../../../support/time/linearTime';

const hex = (length: number) => '0123456789abcdef'.repeat(8).slice(0, length);

test.each([
  ['OpenAI', 'Incorrect API key provided: sk-proj-Ab12cd34Ef56gh78', 'sk-proj'],
  ['Anthropic', 'invalid x-api-key sk-ant-api03-Ab12cd34Ef56-gh78', 'sk-ant'],
  ['OpenRouter', 'no credits for sk-or-v1-0123456789abcdef', 'sk-or'],
  ['Google', `generateContent?key=AIzaSyD-${hex(31)} failed`, 'AIza'],
  ['Google, in a sentence', `API key AIzaSyD-${hex(31)} is blocked`, 'AIza'],
  ['a Google login', 'token ya29.a0AfB_byC1234567890', 'ya29'],
  ['Hugging Face', 'Invalid token hf_AbCdEfGhIjKlMnOp', 'hf_'],
  ['Groq', 'gsk_AbCdEfGhIjKl1234 was revoked', 'gsk_'],
  ['xAI', 'xai-AbCdEfGhIjKl1234 was revoked', 'xai-'],
  ['Azure', `key ${hex(32)} is wrong`, hex(32)],
  ['Mistral', 'key AbCdEfGhIjKl1234AbCdEfGhIjKl1234 is wrong', 'AbCd'],
  ['AWS', 'secret wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY refused', 'wJalr'],
  ['an AWS access key ID', 'AKIAIOSFODNN7EXAMPLE has no rights', 'AKIA'],
  ['AWS, in a URL', `https://b.s3.amazonaws.com/x?X-Amz-Signature=${hex(12)}`, hex(12)],
  ['GitHub', 'bad credentials ghp_AbCdEfGhIjKl1234', 'ghp_'],
  ['Slack', 'xoxb-123456789012-AbCdEfGh', 'xoxb'],
  ['Telegram', `https://api.telegram.org/bot123456789:AAF-${hex(32)}/x`, 'AAF'],
  ['a JSON Web Token', 'jwt eyJhbGciOi.eyJzdWIiOiIx.SflKxwRJSM expired', 'eyJ'],
  ['a header', 'Authorization: Basic dXNlcjpwYXNz', 'dXNl'],
  ['a header without a scheme', 'x-api-key: 0123-4567-89', '0123'],
  ['a cookie', 'Cookie: session=abcdef; theme=dark', 'abcdef'],
  ['a Set-Cookie header', '"set-cookie": "id=abcdef; Path=/"', 'abcdef'],
  ['JSON', '{"client_secret":"abcdefgh","a":1}', 'abcdefgh'],
  ['JSON within JSON', String.raw`{"body":"{\"apiToken\": \"hunter2\"}"}`, 'hunter2'],
  ['a longer name', '{"userPassword":"hunter2"}', 'hunter2'],
  ['a variable', 'MYSQL_PASSWORD=hunter2 mysql', 'hunter2'],
  ['a setting', 'db_pass: hunter2, db_user: app', 'hunter2'],
  ['a query', 'GET /x?a=1&access_token=abcdefgh&b=2', 'abcdefgh'],
  ['a URL, with @ and / in it', 'amqp://app:p@ss/word1@rabbit:5672 is away', 'ss/word1'],
  ['a URL without a user', 'redis://:hunter2hunter2@redis is away', 'hunter2'],
  ['a header with a word as its token', 'Authorization: Token expired', 'expired'],
  ['a bearer token of letters', 'sent Bearer abcdefghij', 'abcdefghij'],
  ['a bearer token after its name', 'with token Bearer abc123def456', 'abc123'],
  ['Basic credentials outside a header', 'sent Basic YWJjOmRlZg', 'YWJj'],
  ['a password that is a word', 'password: sunshine', 'sunshine'],
  ['a password with spaces', '{"password": "correct horse battery"}', 'battery'],
  ['a URL with an e-mail address as its user', 'smtp://ann@x.org:hunter2@mail', 'hunter2'],
  ['a user-chosen key', 'sk-my-master-key is wrong', 'master'],
  ['a field whose value is a word', 'client_secret: sunshine', 'sunshine'],
  ['Stripe', 'rk_live_abcdefghij', 'abcdefghij'],
  ['a key file', '-----BEGIN RSA PRIVATE KEY-----\nMIIE\n-----END RSA PRIVATE KEY-----', 'MIIE'],
])('a secret is masked in errors and progress messages: %s', (_what, text, secret) => {
  expect(text).toContain(secret);
  expect(mask(text)).not.toContain(secret);
  expect(mask(text)).toContain('***');
  expect(mask(mask(text))).toBe(mask(text));
  expect(maskProse(text)).not.toContain(secret);
});

test('ordinary words, IDs, codes and paths are not masked', () => {
  expect(mask('amqp://app:p@ss@rabbit:5672/v is away')).toBe(
    'amqp://app:***@rabbit:5672/v is away',
  );
  for (const text of [
    'Cannot read document pg:documents/42 of task doc-42 at /files/report-2026-11.pdf (404)',
    'error code: insufficient_quota, key: customer-7, 3f2504e0-4f89-41d3-9a0c-0305e82c3301',
    'connect ECONNREFUSED 127.0.0.1:5672 at Socket.connect (node:internal/net.js:1606:16)',
    'Unexpected token < in JSON at position 0; max tokens: 4096',
    '2 tasks failed: 8909a31fa681990da42a21840551fe20.3, 8909a31fa681990da42a21840551fe20.28 and more',
    'bypass: allowed, compass: north-west, input_tokens: 1234567',
  ]) {
    expect(mask(text)).toBe(text);
  }
});

test('a key that only starts like the task ID of a child is masked', () => {
  expect(mask('8909a31fa681990da42a21840551fe20.4Qm7xT2b9LpR5vWc')).toMatch(/^\*\*\*/);
});

test('masking strings of a million characters takes less than a second of CPU time', () => {
  expectCpuBelow(1000, () => {
    for (const part of ['a', '://a:', 'eyJ', 'A1', 'token=', '@', '-----BEGIN PRIVATE KEY-----']) {
      mask(part.repeat(1_000_000 / part.length));
    }
  });
});

test.each(['a-', '1-', '://a:', 'eyJ-', 'a/', '\\', 'token ', 'cookie', 'AKIA', 'sk-'])(
  'masking repetitions of "%s" takes linear time',
  (part) => {
    const prepare = (length: number) => {
      const texts = Array<string>(10).fill(part.repeat(length / part.length));
      return () => texts.map(mask);
    };
    // Longer text is truncated before it is masked.
    expectLinearTime(20_000, prepare, { factor: 10, slackMs: 50 });
  },
);

const SENTENCES = [
  'Collecting basic information about Acme',
  'Writing the digest section 2 of 5',
  'Reading quarterly-report-2026-q3-final-version-signed.pdf',
  'token budget: 12000000',
  'Token usage: 123456',
  'Basic authentication failed: token expired.',
  'Invalid token: expired',
  'password: required',
  'Bearer token missing',
  'duplicate key in pk_customer_orders, see npm_config_cache',
];

test.each(SENTENCES)('masking leaves the harmless error "%s" unchanged', (text) =>
  expect(mask(text)).toBe(text),
);

test.each([
  ...SENTENCES,
  `Checking out ${hex(40)}`,
  `Pulling the image with digest sha256:${hex(64)}`,
  'Reading QuarterlyReport2026FinalVersionSignedByAll.pdf',
  'Reading sk-learn-notes.pdf',
  'Loading https://docs.example/d/1AbCdEfGhIjKl1234AbCdEfGhIjKl1234/edit',
  'Asking the token SessionStore',
  'Writing the digest 2026-11-03',
  'Counting token statistics, pass: second',
  'Pass: 1200000 rows, secret: Santa-list',
  'Baking the cookie: chocolate chip',
  'Fetching https://social.example:8443/@ann/posts',
  'Uploading src/components/Report2026/pages/overview',
  'Prüfe die Basic Größenangaben 🙂',
])('masking leaves the harmless progress message "%s" unchanged', (text) =>
  expect(maskProse(text)).toBe(text),
);

test.each(['amqp://app:hunter2hunter2@rabbit', 'AKIAIOSFODNN7EXAMPLE', `key ${hex(32)}`])(
  'no part of the secret in "%s" remains, wherever the input is truncated',
  (secret) => {
    for (let kept = 1; kept <= secret.length; kept += 1) {
      // Pad the text with a long bearer token, so that `mask` truncates its input inside the secret. The token itself
      // is masked to `***`.
      const text = `${'Bearer '.padEnd(19_999 - kept, 'a1')} ${secret} and more`;
      expect(mask(text)).toMatch(/^Bearer \*\*\* (key )?…$/);
    }
  },
);

const STARTS = ['', '-----BEGIN PRIVATE KEY', '://a:', 'cookie:', 'authorization:', 'Basic ', '?'];
STARTS.push('token', 'token:"', 'password: ', 'eyJ', 'sk-', 'AKIA', '12345678:', 'key ');
const FILLERS = ['a', 'A', '1', 'a-', 'a.', 'a/', '_', ' ', '\\', ':', '"'];

test.each(MASK_RULES.map((rule, index) => [index, rule] as const))(
  'masking rule %i takes linear time on worst-case input',
  (_index, { pattern, decide }) => {
    const prepare = (start: string, filler: string) => (length: number) => {
      const text = `${start}${filler.repeat(length / filler.length)}!`;
      return () => {
        for (const [, label = '', value = ''] of text.matchAll(pattern)) {
          decide?.({ label, value, next: '.pdf', isProse: true });
        }
      };
    };
    // With quadratic behaviour, the long input would take 20 times as long, and at least 200 ms.
    const bound = { parts: 20, factor: 4, slackMs: 80 };
    const slow = STARTS.flatMap((start) =>
      [...FILLERS, start || 'aA1']
        .filter((filler) => !takesLinearTime(20_000, prepare(start, filler), bound))
        .map((filler) => start + filler),
    );
    expect(slow).toEqual([]);
  },
);

const MORE_STARTS = [
  'PWD=',
  'Cookie=',
  'authorization:Basic ',
  'Authorization = Token ',
  'pk_',
  'xoxb-',
];

/** Returns the literal parts of a pattern, so that a key prefix that is added later is tested too. */
const literalsIn = ({ source }: RegExp) =>
  new Set(source.replaceAll('\\.', '.').match(/[\w.-]{2,}/g));

test.each(MASK_RULES.flatMap((rule, index) => (rule.mayMatch ? [[index, rule] as const] : [])))(
  'the quick check of masking rule %i accepts every text that its pattern matches',
  async (_index, { pattern, mayMatch }) => {
    const matches = (text: string) => text.search(pattern) >= 0;
    // Values of every length include the shortest that the pattern matches.
    const secrets = [...STARTS, ...MORE_STARTS, ...literalsIn(pattern)]
      .flatMap((label) =>
        FILLERS.flatMap((filler) =>
          Array.from({ length: 45 }, (_, length) => label + ''.padEnd(length, filler)),
        ),
      )
      .filter(matches);
    expect(secrets).not.toEqual([]);
    const filling = fc.string({
      unit: fc.constantFrom('a', 'A', '1', ' ', '\n', '.', 'é'),
      maxLength: 90,
      size: 'max',
    });
    await fc.assert(
      fc.property(filling, filling, (before, after) => {
        const texts = secrets.flatMap((secret) => [secret, `${before} ${secret} ${after}`]);
        expect(texts.find((text) => !mayMatch?.(text) && matches(text))).toBeUndefined();
      }),
    );
  },
);
