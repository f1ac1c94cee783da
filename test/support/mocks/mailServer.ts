import { type AddressInfo, createServer } from 'node:net';

/**
 * Starts an SMTP server that lists the subjects of the mails that it has accepted.
 *
 * @param isBusy whether to answer the nth mail, counted from 1, with "421 try again later"
 */
export async function startMailServer(isBusy: (nth: number) => boolean) {
  const subjects: string[] = [];
  let mails = 0;
  const server = createServer((socket) => {
    let body: string | undefined;
    socket.on('error', () => undefined).write('220 ready\r\n');
    socket.on('data', (chunk) => {
      if (body !== undefined) {
        body += String(chunk);
        if (!body.endsWith('\r\n.\r\n')) return;
        subjects.push(/^Subject: (.*)$/m.exec(body)?.[1] ?? '');
        body = undefined;
      } else if (String(chunk).startsWith('DATA')) {
        if (isBusy((mails += 1))) return void socket.end('421 4.3.0 Busy, try again later\r\n');
        body = '';
        return void socket.write('354 go on\r\n');
      }
      socket.write('250 ok\r\n');
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  return {
    subjects,
    credential: { host: '127.0.0.1', port, secure: false, disableStartTls: true },
    stop: async () => void server.close(),
  };
}
