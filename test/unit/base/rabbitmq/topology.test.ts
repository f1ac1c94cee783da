import { topologySchema } from '../../../../src/base/domain/settings';
import { plan } from '../../../../src/base/rabbitmq/topology';

const DECLARED = plan(topologySchema.parse({ queue: 'work' }), 3);

test('every declared queue is a quorum queue with an effectively unlimited delivery limit', () => {
  const queues = DECLARED.flatMap((one) => (one.kind === 'queue' ? [one.arguments] : []));
  const safe = { 'x-queue-type': 'quorum', 'x-delivery-limit': 1_000_000_000 };
  expect(queues).toEqual(new Array(8).fill(expect.objectContaining(safe)));
});

test('the dead-letter exchange and queue are declared before the task queue', () => {
  const names = DECLARED.flatMap((one) => ('name' in one ? [one.name] : []));
  expect(names.indexOf('work')).toBeGreaterThan(names.indexOf('swarm.dead'));
  expect(names.indexOf('work')).toBeGreaterThan(names.indexOf('work.dead'));
});
