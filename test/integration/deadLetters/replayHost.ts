import { withPublisher } from '../../../src/rabbitmq/publisher';
import { replay } from '../../../src/deadLetters/replay';
import type { RedisSettings } from '../../../src/domain/settings';
import type { DeadLetterQueue } from '../../../src/deadLetters/deadLetter';
import { withRedisOf } from '../../../src/redis/client';

/** A process that is killed while it replays. Its argument is the queue, the Redis settings and when it is killed, as JSON. */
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
    { onProgress: ({ replayed }) => replayed === after && process.kill(process.pid, 'SIGKILL') },
  ),
);
