import { travels } from '../../../../src/base/domain/names';

test("RabbitMQ's counts of a message's deliveries are not forwarded to its retry", () => {
  expect(['x-delivery-count', 'x-acquired-count', 'x-own'].filter(travels)).toEqual(['x-own']);
});
