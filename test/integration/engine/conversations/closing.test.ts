import { ConsumerChannel } from '../../../../src/base/rabbitmq/consumerChannel';
import { TestHost, useServers } from '../../../support/engine/world';

const world = useServers();

const conversation = { from: 'data.chat', quietMs: 0 };
const say = (text: string) =>
  world.plain.publish('work', { task_id: text, intent: 'chat', data: { chat: 'ada', text } });

test('chat messages stay in order when the first message arrives while the trigger is closing', async () => {
  // Start an execution that never ends, so that the trigger's AMQP channels stay open while it shuts down.
  const busy = new TestHost(() => undefined);
  const closing = await world.consume({ conversation, drainMs: 20_000 }, busy);
  await world.plain.publish('work', { task_id: 'long', intent: 'report' });
  await busy.started(1);

  // Deliver the first message after the close has begun, just before the AMQP consumer is cancelled.
  let delivered: Promise<void> | undefined;
  const { cancel } = ConsumerChannel.prototype;
  const canceling = jest.spyOn(ConsumerChannel.prototype, 'cancel');
  canceling.mockImplementation(async function (this: ConsumerChannel) {
    await (delivered ??= say('first').then(() => world.plain.waitForDepth('work', 0)));
    await cancel.call(this);
  });
  void closing.close();
  await Promise.all(canceling.mock.results.map(({ value }) => value as Promise<void>));

  const { host } = await world.consume({ conversation });
  await say('second');
  await host.started(1);
  expect(host.runs[0]?.items[0]?.data).toMatchObject({ text: expect.stringMatching(/^first/) });
});
