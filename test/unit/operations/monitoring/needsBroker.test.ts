import { needsBroker } from '../../../../src/operations/monitoring/alertRules';
import { monitorSchema } from '../../../../src/operations/monitoring/settings';

test.each([
  [{}, false],
  [{ watch: ['budget_used_up', 'trigger_failed'] }, false],
  [{ watch: ['budget_used_up', 'dead_letters'] }, true],
  [{ queues: ['work'] }, true],
])('a monitor with %j needs RabbitMQ: %s', (options, expected) => {
  expect(needsBroker(monitorSchema.parse(options))).toBe(expected);
});
