import { createRequire } from 'node:module';

type Done<T> = (error: Error | null, result: T) => void;

/** The members of amqplib's internal connection that its handshake uses. */
interface Handshake {
  open(this: Handshake, fields: object, done: Done<unknown>): void;
  /** Reads the next frame. */
  step(this: Handshake, done: Done<{ readonly fields?: CloseFields } | null>): void;
}

interface CloseFields {
  readonly replyCode?: number;
  readonly replyText?: string;
}

let isInstalled = false;

/**
 * Patches amqplib to keep RabbitMQ's reason for rejecting a virtual host: it does not exist, the user has no access, or
 * a connection limit is reached. amqplib only reports "Expected ConnectionOpenOk", and has no hook before a connection
 * is open. The patch appends the reason to that error, in the format that amqplib uses for later rejections.
 */
export function keepHandshakeReplies(): void {
  if (isInstalled) return;
  isInstalled = true;
  // amqplib does not export `lib/connection`, so load it relative to amqplib's entry point.
  const load = createRequire(createRequire(__filename).resolve('amqplib'));
  const { Connection } = load('./lib/connection') as { Connection: { prototype: Handshake } };
  const { open, step } = Connection.prototype;
  Connection.prototype.open = function (fields, done) {
    let reply: CloseFields | undefined;
    this.step = (next) =>
      step.call(this, (error, frame) => {
        reply = frame?.fields;
        next(error, frame);
      });
    open.call(this, fields, (error, result) => {
      if (error?.message.startsWith('Expected ConnectionOpenOk') && reply?.replyText) {
        error.message += `: ${reply.replyCode} (refused) with message "${reply.replyText}"`;
      }
      done(error, result);
    });
  };
}
