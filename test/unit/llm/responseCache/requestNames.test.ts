import type { LiveToken } from '../../../../src/base/domain/task';
import { readToken, tokenOf, writeToken } from '../../../../src/base/redis/deliveryToken';
import type { PromptMessage } from '../../../../src/llm/providers/promptMessages';
import type { CurrentAttempt } from '../../../../src/llm/responseCache/attemptValues';
import { nameRequest } from '../../../../src/llm/responseCache/requestNames';
import { expectLinearTime } from '../../../support/time/linearTime';

/*
 * A request's name is its key in the response cache. The name must ignore values that change with every attempt, such
 * as the delivery token, and nothing else.
 */

const SINCE = Date.parse('2026-12-24T12:00:00Z');
/**
 * Returns the Unix time in ms of an attempt's request. Attempt n starts n minutes after `SINCE`, and makes its request
 * 10 s later.
 */
const timeOf = (attempt: number) => SINCE + attempt * 60_000 + 10_000;
const isoOf = (attempt: number) => new Date(timeOf(attempt)).toISOString();

function deliveryOf(attempt: number, key = 'a'): string {
  const lease = { key, fence: (timeOf(attempt) - 10_000) * 1000, since: SINCE };
  return `${writeToken(tokenOf('queue', lease, 'f'))}.key.${String(attempt % 10).repeat(43)}`;
}
const traceOf = (attempt: number) => `00-${'a'.repeat(32)}-${String(attempt).repeat(16)}-01`;

function itemOf(attempt: number, key = 'a', headers: object = { note: 'a "quoted" word' }) {
  const swarm = {
    ...{ delivery: deliveryOf(attempt, key), attempt, last_attempt: attempt === 2 },
    ...{ message: { redelivered: attempt > 1, headers }, traceparent: traceOf(attempt) },
  };
  return { task_id: key, swarm, data: { city: 'Rome' } };
}

const user = (content: unknown): PromptMessage => ({ role: 'user', content });
const system = (content: unknown): PromptMessage => ({ role: 'system', content });
const image = (url: string) => user([{ type: 'image_url', image_url: { url } }]);
const json = (value: unknown) => [user(JSON.stringify(value))];

function nameOf(
  attempt: number,
  messages: PromptMessage[],
  more: Partial<CurrentAttempt> = {},
  settings = {},
) {
  const token = readToken(deliveryOf(attempt)) as LiveToken;
  const content = { model: 'm', settings, messages };
  return nameRequest({ token, timeZone: 'Asia/Kolkata', ...more }, content, timeOf(attempt));
}
/** Returns the hash in a request's cache key, without the counter that distinguishes identical requests. */
const hashOf = (...given: Parameters<typeof nameOf>) =>
  nameOf(...given)?.similar.replace(/:\d+$/, '');

type Case = [string, (attempt: number) => PromptMessage[]];

test.each<Case>([
  ['the time in the system message', (n) => [system(`It is ${isoOf(n)}.`), user('Add.')]],
  ['the current time with a UTC offset', (n) => [system(`2026-12-24T14:0${n}:10+02:00`)]],
  ['the current local time to the minute', (n) => [system(`It is 2026-12-24 17:3${n}.`)]],
  ['the current Unix time in ms', (n) => [system([{ type: 'text', text: `Now: ${timeOf(n)}.` }])]],
  ['the embedded task item', (n) => json(itemOf(n))],
  ['the pretty-printed task item', (n) => [user(JSON.stringify(itemOf(n), null, 2))]],
  [
    'the task item nested in a JSON string',
    (n) => json({ body: JSON.stringify(itemOf(n), null, 2) }),
  ],
  ['two copies of the task item', (n) => json([itemOf(n), itemOf(n)])],
  ['the swarm object on its own', (n) => json(itemOf(n).swarm)],
  ['the delivery token in plain text', (n) => [user(`a\n\n${deliveryOf(n)}\n\nqueue`)]],
])("a retry's request has the same cache key despite a change in %s", (_what, messages) => {
  expect(hashOf(1, messages(1))).toBeDefined();
  expect(hashOf(2, messages(2))).toBe(hashOf(1, messages(1)));
});

test('a retried request keeps its cache key when the prompt text contains a new traceparent', () => {
  const hash = (n: number) => hashOf(n, [user(`a\n${traceOf(n)}`)], { traceparent: traceOf(n) });
  expect(hash(2)).toBe(hash(1));
});

test("the cache key ignores the task's own token and traceparent in the settings, but not the time", () => {
  const hash = (n: number, headers: object) =>
    hashOf(n, [user('Add.')], { traceparent: traceOf(n) }, { headers });
  const own = (n: number) => hash(n, { task: deliveryOf(n), traceparent: traceOf(n) });
  expect(own(2)).toBe(own(1));
  expect(hash(2, { task: deliveryOf(2, 'b') })).not.toBe(hash(1, { task: deliveryOf(1, 'b') }));
  expect(hash(2, { date: isoOf(2) })).not.toBe(hash(1, { date: isoOf(1) }));
});

test.each<[string, (time: number) => unknown]>([
  ['an ISO time', (time) => new Date(time).toISOString()],
  ['a Unix time', String],
])('the cache key ignores %s in the system message only within a day', (_what, write) => {
  const hash = (n: number) => hashOf(n, [system(write(timeOf(n)))]);
  expect(hash(719)).toBe(hash(718));
  expect(hash(720)).not.toBe(hash(719));
});

const LINK = 'https://example.com/a';

test.each<[string, unknown]>([
  ['an image URL', { type: 'image_url', image_url: { url: LINK } }],
  ['an image URL of the Responses API', { type: 'input_image', image_url: LINK }],
  ['a file URL', { type: 'input_file', file_url: LINK }],
  ['a file ID', { type: 'file', file: { file_id: 'file-1' } }],
  ['a file ID of LangChain', { type: 'file', source_type: 'id', id: 'file-1' }],
  ['a document URL of Anthropic', { type: 'document', source: { type: 'url', url: LINK } }],
  ['a document URL of Mistral', { type: 'document_url', document_url: LINK }],
  ['a file of Gemini', { fileData: { fileUri: 'files/1' } }],
  ['a video in Cloud Storage', { type: 'video_url', video_url: 'gs://bucket/a' }],
  ['a document in S3', { document: { source: { s3Location: { uri: 's3://bucket/a' } } } }],
  ['a stored item', { type: 'item_reference', id: 'msg_1' }],
  ['an image in a tool result', { type: 'tool_result', content: [{ source: { url: LINK } }] }],
])('a request with %s has no cache key', (_what, part) => {
  expect(nameOf(1, [user([{ type: 'text', text: 'Describe it.' }, part])])).toBeUndefined();
});

test.each<[string, PromptMessage]>([
  ['a URL as its text', user(LINK)],
  ['a URL in a text part', user([{ type: 'text', text: LINK }])],
  ['an inline image', image('data:image/png;base64,AAAA')],
  [
    'a URL in a tool call',
    { role: 'assistant', content: '', toolCalls: [{ args: { url: LINK } }] },
  ],
  ['a file ID in a tool call', user([{ type: 'tool_use', input: { file_id: 'a' } }])],
  ['a URL in a tool result', user([{ functionResponse: { response: { url: LINK } } }])],
  ['a URL as a tool result', user({ type: 'function_call_output', output: LINK })],
])('a request with %s has a cache key', (_what, message) => {
  expect(nameOf(1, [message])).toBeDefined();
});

test('the cache key ignores the current time in a system message, even if the Redis clock is ahead of the local clock', () => {
  const hash = (n: number) => {
    const startedAt = timeOf(n) - 30_000;
    return hashOf(n, [system(new Date(startedAt + 5).toISOString())], { startedAt });
  };
  expect(hash(2)).toBe(hash(1));
});

test.each<Case>([
  ['an earlier user message', (n) => [user(`Contract ${n}`), user('Describe it.')]],
  ['the first of two images', (n) => [image(`scan-${n}`), image('reference')]],
  [
    'their chat memory',
    (n) => [user(`I am ${n}`), { role: 'assistant', content: 'Hi' }, user('Write.')],
  ],
  ['the time in a user message', (n) => [user(`It is ${isoOf(n)}`)]],
  ['a time in a tool result', (n) => [user('Go'), { role: 'tool', content: `${timeOf(n)}` }]],
  ['a file name in the system message', (n) => [system(`Send report-${timeOf(n)}.pdf`)]],
  [
    'a time in the system message from just before the attempt',
    (n) => [system(new Date(timeOf(n) - 10_001).toISOString())],
  ],
  ['a future time in the system message', (n) => [system(new Date(timeOf(n) + 1).toISOString())]],
  ['the number of the attempt alone', (n) => [user(`This is attempt ${n}`)]],
  ['data with the key "swarm"', (n) => json({ swarm: { delivery: 'by air', attempt: n } })],
  ['the swarm object of another task', (n) => json(itemOf(n, 'b'))],
  ['a header in its swarm object', (n) => json(itemOf(n, 'a', { attempt: n }))],
  ['data after its swarm object', (n) => json({ ...itemOf(n, 'a', { x: '{' }), attempt: n })],
  ['text that imitates a placeholder', (n) => [user(n === 1 ? deliveryOf(n) : '\0d')]],
])('requests that differ in %s have different cache keys', (_what, messages) => {
  expect(hashOf(2, messages(2))).not.toBe(hashOf(1, messages(1)));
});

test.each([
  ['backslashes', '\\'],
  ['open swarm objects', '"swarm":{'],
  ['tokens in open objects', `"delivery":"${deliveryOf(1)}",{`],
  ['beginnings of tokens', deliveryOf(1).slice(0, 24)],
  ['beginnings of tokens with dots', `${deliveryOf(1).slice(0, 24)}.a`],
  ['digits', '1'],
  ['times', `${isoOf(1)} `],
  ['nested JSON', '{"a":'],
  ['spaces', ' '],
])('computing the cache key of a prompt made of %s takes linear time', (_what, part) => {
  const prepare = (length: number) => {
    const text = part.repeat(length / part.length);
    const messages = [system(text), user(text), { role: 'assistant', content: text }, user(text)];
    return () => expect(nameOf(1, messages)).toBeDefined();
  };
  expectLinearTime(200_000, prepare, { factor: 10, slackMs: 100 });
});
