import { ConsumerChannel } from '../../../src/rabbitmq/consumerChannel';
import { TestHost, worldForEachTest } from '../../support/world';

const world = worldForEachTest();

const conversation = { from: 'data.chat', quietMs: 0 };
const say = (text: string) =>
  world.plain.publish('work', { task_id: text, intent: 'chat', data: { chat: 'ada', text } });

test('a message that reaches a closing trigger is answered before the next one, which another trigger takes', async () => {
  // An execution that does not end keeps the closing trigger's channels open.
  const busy = new TestHost(() => undefined);
  const closing = await world.consume({ conversation, drainMs: 20_000 }, busy);
  await world.plain.publish('work', { task_id: 'long', intent: 'report' });
  await busy.started(1);

  // The message is on its way when the trigger begins to close.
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
