import { createServer as createHttpServer, type RequestListener } from 'node:http';
import { createServer, type Server, type Socket } from 'node:net';

/* Mock servers that fail in one way each. A test describes them as data, because they run in another process. */

export type MockServer =
  | {
      readonly kind: 'http';
      readonly status: number;
      readonly body: object | string;
      readonly headers?: Readonly<Record<string, string>> | undefined;
    }
  /** Rejects the access token, and answers the request for a new one with this error. */
  | {
      readonly kind: 'oauth';
      readonly status: number;
      readonly body: object;
      /** The refresh token in the node's credential. */
      readonly refreshToken?: string;
    }
  | { readonly kind: 'stopped' | 'silent' | 'hangsUp' | 'resets' | 'cutsOff' }
  /** `at` is the command that gets `reply`. */
  | { readonly kind: 'smtp' | 'ftp'; readonly at: string; readonly reply: string }
  | {
      readonly kind: 'postgres' | 'mysql';
      readonly at: 'login' | 'query';
      readonly code: string | number;
      readonly message: string;
      readonly detail?: string | undefined;
    };

type Of<Kind> = MockServer & { readonly kind: Kind };

export function createMock(mock: MockServer): Server {
  switch (mock.kind) {
    case 'http':
      return web(answer(mock.status, mock.body, mock.headers));
    case 'oauth': {
      const rejected = answer(401, { error: { code: 401, message: 'Invalid Credentials' } });
      const noToken = answer(mock.status, mock.body);
      return web((request, response) =>
        (request.url === '/token' ? noToken : rejected)(request, response),
      );
    }
    case 'stopped':
    case 'silent':
      return web(() => undefined);
    case 'hangsUp':
      return createServer((socket) => socket.end());
    case 'resets':
      return web(({ socket }) => socket.resetAndDestroy());
    case 'cutsOff':
      return web(({ socket }, response) => {
        response.writeHead(200, { 'content-type': 'application/json', 'content-length': 1000 });
        response.write('{"a":', () => socket.end());
      });
    case 'smtp':
      return lines(mock, { EHLO: '250-mock\r\n250 AUTH PLAIN', AUTH: '235 ok' }, '250 ok');
    case 'ftp':
      return lines(mock, { USER: '331 ok', PASS: '230 ok', FEAT: '500 no' }, '200 ok');
    case 'postgres':
      return createServer((socket) => postgres(socket, mock));
    case 'mysql':
      return createServer((socket) => mysql(socket, mock));
  }
}

const web = (handle: RequestListener): Server =>
  createHttpServer((request, response) =>
    request.resume().on('end', () => handle(request, response)),
  );

const answer =
  (status: number, body: object | string, headers = {}): RequestListener =>
  (_request, response) => {
    const isText = typeof body === 'string';
    const type = isText ? 'text/xml' : 'application/json';
    response.writeHead(status, { 'content-type': type, ...headers });
    response.end(isText ? body : JSON.stringify(body));
  };

function lines({ at, reply }: Of<'smtp' | 'ftp'>, usual: Record<string, string>, ok: string) {
  return createServer((socket) => {
    if (at === 'greeting') return void socket.end(`${reply}\r\n`);
    socket.write('220 mock\r\n');
    socket.on('data', (line) => {
      const command = String(line).slice(0, 4);
      socket.write(`${command === at ? reply : (usual[command] ?? ok)}\r\n`);
    });
  });
}

function postgres(socket: Socket, { at, code, message, detail }: Of<'postgres' | 'mysql'>): void {
  const packet = (type: string, text: string) => {
    const head = Buffer.from(`${type}0000`);
    head.writeInt32BE(Buffer.byteLength(text) + 4, 1);
    return Buffer.concat([head, Buffer.from(text)]);
  };
  const error = packet('E', `SERROR\0C${code}\0M${message}\0${detail ? `D${detail}\0` : ''}\0`);
  const ready = packet('Z', 'I');
  socket.once('data', () => {
    if (at === 'login') return void socket.end(error);
    socket.write(Buffer.concat([packet('R', '\0\0\0\0'), ready]));
    socket.on('data', () => socket.write(Buffer.concat([error, ready])));
  });
}

const MYSQL_GREETING = `\x0a8.0.0\0\x01\0\0\0aaaaaaaa\0\x0f\xa2\x21\x02\0\x08\0\x15${'\0'.repeat(10)}bbbbbbbbbbbb\0mysql_native_password\0`;
const MYSQL_OK = '\0\0\0\x02\0\0\0';
const MYSQL_QUIT = 1;

function mysql(socket: Socket, { at, code, message }: Of<'postgres' | 'mysql'>): void {
  const send = (sequence: number, text: string) => {
    const head = Buffer.from([text.length & 255, text.length >> 8, 0, sequence]);
    socket.write(Buffer.concat([head, Buffer.from(text, 'latin1')]));
  };
  const error = `\xff${String.fromCharCode(Number(code) & 255, Number(code) >> 8)}#HY000${message}`;
  send(0, MYSQL_GREETING);
  socket.once('data', () => {
    send(2, at === 'login' ? error : MYSQL_OK);
    socket.on('data', (data) => (data[4] === MYSQL_QUIT ? socket.end() : send(1, error)));
  });
}
