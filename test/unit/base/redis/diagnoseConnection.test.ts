import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';

import { redisSchema } from '../../../../src/base/domain/settings';
import { RedisClient } from '../../../../src/base/redis/client';

test.each([
  ['replies with an AMQP header', 'AMQP\0\0\t\x01', /^The server at \S+ is not Redis/],
  ['has too many clients', '-ERR max number of clients reached\r\n', /dropped the connection/],
  ['sends nothing', '', /dropped the connection/],
])(
  'the Redis connection error explains the cause when the server %s and disconnects',
  async (_what, answer, shown) => {
    const server = createServer((socket) => {
      socket.on('error', () => undefined);
      // Mimic RabbitMQ, which reads only an eight-byte header. If the client sends more, the connection is reset and
      // the reply is lost.
      socket.once('data', (bytes) => {
        if (bytes.length > 8) socket.resetAndDestroy();
        else socket.end(answer);
      });
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const settings = redisSchema.parse({ kind: 'standalone', host: '127.0.0.1', port });
    try {
      await expect(RedisClient.open(settings, 'fail_fast')).rejects.toThrow(shown);
    } finally {
      server.close();
    }
  },
);
