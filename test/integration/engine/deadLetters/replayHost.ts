import { withPublisher } from '../../../../src/base/rabbitmq/publisher';
import { replay } from '../../../../src/engine/deadLetters/replay';
import type { RedisSettings } from '../../../../src/base/domain/settings';
import type { DeadLetterQueue } from '../../../../src/engine/deadLetters/deadLetter';
import { withRedisOf } from '../../../../src/base/redis/client';

/**
 * A child process that kills itself in the middle of a replay. Its argument is a JSON array: the queue, the Redis
 * settings, and the number of dead letters to replay before the kill.
 */
const [queue, redis, after] = JSON.parse(process.argv[2] ?? '') as [
  DeadLetterQueue,
  RedisSettings,
  number,
];

void withPublisher(queue.broker, (publisher) =>
  replay(
    queue,
    publisher,
    withRedisOf(redis),
    {},
    // RabbitMQ confirms several messages at once, so the reports can skip a count.
    { onProgress: ({ replayed }) => replayed >= after && process.kill(process.pid, 'SIGKILL') },
  ),
);
