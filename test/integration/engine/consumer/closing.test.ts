import { registerTrigger } from '../../../../src/engine/consumer/consumer';
import { integrationServers } from '../../../support/servers/integrationServers';
import { evaluate } from '../../../support/servers/rabbitMqConsole';
import { eventually } from '../../../support/time/until';
import { TestHost, useServers, type RunningConsumer } from '../../../support/engine/world';

const world = useServers();

const endless = () => new TestHost(() => undefined);
const publish = (count: number) =>
  Promise.all(
    Array.from({ length: count }, (_, at) =>
      world.plain.publish('work', { task_id: `t${at}`, intent: 'x' }, { messageId: `t${at}` }),
    ),
  );

test('a trigger that closes waits for its executions and acks their messages', async () => {
  const { host, close, happened } = await world.consume({ drainMs: 5000 }, endless());
  await publish(1);
  await host.started(1);
  const closed = close();
  host.runs[0]?.end({ kind: 'succeeded' });
  await closed;
  expect(happened.at(-1)).toMatchObject({ name: 'settled', event: { result: { kind: 'done' } } });
  await world.plain.waitForConsumers('work', 0);
  expect((await world.plain.depth('work')).ready).toBe(0);
});

test("closing a trigger 21 times during a task keeps the message, despite RabbitMQ's default delivery limit of 20", async () => {
  for (let round = 0; round < 21; round += 1) {
    const options = { drainMs: 0, queueId: `round-${round}` };
    const { host, close } = await world.consume(options, endless());
    if (round === 0) await publish(1);
    await host.started(1);
    await close();
    host.runs[0]?.end({ kind: 'succeeded' });
  }
  await world.plain.waitForDepth('work', 1);
  expect((await world.plain.depth('work.dead')).ready).toBe(0);
});

test('when n8n starts the same trigger twice, the first instance is closed', async () => {
  const closed: string[] = [];
  const named = (name: string): Pick<RunningConsumer, 'close'> => ({
    close: () => Promise.resolve(void closed.push(name)),
  });
  const closeFirst = await registerTrigger('workflow/node', named('first'));
  await registerTrigger('workflow/other', named('other'));
  await registerTrigger('workflow/node', named('second'));
  expect(closed).toEqual(['first']);
  // A late close of the first instance must not unregister the second instance.
  await closeFirst();
  await registerTrigger('workflow/node', named('third'));
  expect(closed).toEqual(['first', 'first', 'second']);
});

/**
 * A RabbitMQ channel buffers acks while a quorum queue has 32 unconfirmed commands (`rabbit_fifo_client`), and discards
 * the buffered acks when it closes. Clients cannot detect this.
 */
test('tasks do not run again when RabbitMQ discards their acks as the trigger closes', async () => {
  const TASKS = 100;
  const erlang = (expression: string) =>
    evaluate(
      integrationServers().broker.consolePort,
      `{ok, Queue} = rabbit_amqqueue:lookup(
        rabbit_misc:r(<<"${world.broker.vhost}">>, queue, <<"work">>)), ${expression}`,
    );
  /** Suspends or resumes the queue's Erlang process, to simulate a slow disk. */
  const queueProcess = (act: 'suspend' | 'resume') =>
    erlang(`{Server, _} = amqqueue:get_pid(Queue), sys:${act}(Server)`);

  const host = endless();
  const first = await world.consume({ prefetch: TASKS, drainMs: 20_000 }, host);
  await publish(TASKS);
  await host.started(TASKS);
  const closing = first.close();
  // Wait until RabbitMQ has cancelled the consumer. Poll the consumer list, because the consumer count includes a
  // cancelled consumer for as long as it has unacked messages.
  await eventually(async () => expect(await erlang('rabbit_amqqueue:consumers(Queue)')).toBe('[]'));
  await queueProcess('suspend');
  for (const [index, run] of host.runs.entries()) {
    run.end({ kind: 'succeeded' });
    await first.settled(index + 1);
  }
  await closing;
  await queueProcess('resume');
  await world.plain.waitForUnacked('work', 0);
  const { ready } = await world.plain.depth('work');
  expect(ready).toBeGreaterThan(0);
  const second = await world.consume({});
  const again = (await second.settled(ready)).map(({ result }) => result);
  expect(again).toEqual(again.map(() => ({ kind: 'dropped', state: 'done' })));
  expect(second.host.runs).toHaveLength(0);
  expect((await world.plain.depth('work')).ready).toBe(0);
});
