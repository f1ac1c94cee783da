import { topologySchema } from '../../../src/domain/settings';
import { plan } from '../../../src/rabbitmq/topology';

const DECLARED = plan(topologySchema.parse({ queue: 'work' }), 3);

test('every queue is a quorum queue whose delivery limit cannot be reached', () => {
  const queues = DECLARED.flatMap((one) => (one.kind === 'queue' ? [one.arguments] : []));
  const safe = { 'x-queue-type': 'quorum', 'x-delivery-limit': 1_000_000_000 };
  expect(queues).toEqual(new Array(8).fill(expect.objectContaining(safe)));
});

test('the queue of dead letters is declared before the queue that sends to it', () => {
  const names = DECLARED.flatMap((one) => ('name' in one ? [one.name] : []));
  expect(names.indexOf('work')).toBeGreaterThan(names.indexOf('swarm.dead'));
  expect(names.indexOf('work')).toBeGreaterThan(names.indexOf('work.dead'));
});
