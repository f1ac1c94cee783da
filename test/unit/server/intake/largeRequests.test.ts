import type { BrokerSettings, RedisSettings } from '../../../../src/base/domain/settings';
import { LargeRequests } from '../../../../src/server/intake/largeRequests';

test('a large request gets HTTP 503 if its worker thread exits before responding', async () => {
  const problems: string[] = [];
  // The empty RabbitMQ and Redis settings make the worker thread fail at startup.
  const settings = { queues: {}, broker: {} as BrokerSettings, redis: {} as RedisSettings };
  const requests = new LargeRequests(settings, (text) => problems.push(text));
  const request = {
    queue: 'work',
    client: 'shop',
    body: new ArrayBuffer(100_000),
    contentType: undefined,
    key: undefined,
    traceparent: undefined,
    base: '',
  };
  const answer = await requests.respond(request);
  expect(answer).toMatchObject({ status: 503, json: { error: 'internal_error' } });
  await requests.close();
  expect(problems).toHaveLength(1);
});
