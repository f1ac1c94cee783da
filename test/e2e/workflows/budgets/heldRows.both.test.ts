import { failedAtOnce, heldRows, messagesIn } from './heldRows';

const { callers, spentWorker, rows, publishCaller } = heldRows();

test('a webhook that waits for Respond to Webhook hears at once that a budget holds its rows', async () => {
  const { webhook, respond, ask } = callers();
  const start = webhook('responseNode');
  await spentWorker('rows');
  await publishCaller([start, rows('rows')], [respond]);
  expect(messagesIn(await ask(start))).toEqual(failedAtOnce);
});
