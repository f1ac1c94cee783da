import { TEST_TOKEN } from '../../../src/base/redis/deliveryToken';
import { TestHost } from '../../support/engine/world';
import { useNodeRunner } from '../../support/nodes/useNodeRunner';

const { world, n8n } = useNodeRunner();

test('Dispatch accepts spreadsheet-style values with stray spaces, decimal commas and European dates', async () => {
  const { host } = await world.consume({ queue: 'typed' }, new TestHost());
  const row = {
    queue: 'typed ',
    intent: ' book',
    tenant: 'acme\u00a0',
    delay: '0,1 s',
    priority: '7 ',
    due: '31.01.2099 12:00 +01:00',
  };
  const { error } = await n8n.run({
    parameters: {
      resource: 'task',
      operation: 'dispatch',
      data: '{}',
      queue: '={{ $json.queue }}',
      intent: '={{ $json.intent }}',
      options: {
        tenant: '={{ $json.tenant }}',
        delaySeconds: '={{ $json.delay }}',
        priority: '={{ $json.priority }}',
        deadline: '={{ $json.due }}',
        notBefore: '= {{ $now.minus(1, "hour") }} ',
      },
    },
    items: [{ json: row }],
  });
  expect(error).toBeUndefined();
  await host.started(1);
  expect(host.runs[0]?.items).toMatchObject([
    {
      tenant: 'acme',
      intent: 'book',
      deadline: '2099-01-31T12:00+01:00',
      swarm: { message: { priority: 7 } },
    },
  ]);
});

test.each([3, 4])(
  'Complete of version %d rejects example JSON in place of a Result Schema',
  async (typeVersion) => {
    const options = { resultSchema: '{"summary": "A short text"}' };
    const { error } = await n8n.run({
      parameters: { resource: 'task', operation: 'complete', result: '{"a": 1}', options },
      items: [{ json: { swarm: { delivery: TEST_TOKEN } } }],
      typeVersion,
    });
    expect(error?.message).toContain('Result Schema checks nothing');
  },
);
