import type { Channel, ChannelModel } from 'amqplib';

import { messageOf, RejectedError } from '../core/errors';
import { closeWithTimeout } from '../core/timers';
import type { BrokerSettings, TopologySettings } from '../domain/settings';
import { openChannel } from './connection';
import { brokerCause } from './errors';

/** Describes a queue, exchange or binding that must exist in RabbitMQ. */
export type Declaration =
  | {
      readonly kind: 'queue';
      readonly name: string;
      readonly arguments: Record<string, unknown>;
      /** Set for an externally managed queue: only check that it exists, in every mode, and ignore its arguments. */
      readonly checkOnly?: boolean;
    }
  | {
      readonly kind: 'exchange';
      readonly name: string;
      readonly type: string;
      readonly arguments: Record<string, unknown>;
    }
  | {
      readonly kind: 'binding';
      readonly source: string;
      readonly destination: string;
      readonly to: 'queue' | 'exchange';
      readonly routingKey: string;
      readonly arguments: Record<string, unknown>;
      /** Whether the binding is obsolete, and must be removed instead of created. */
      readonly isOld?: boolean;
    };

/**
 * Number of channels that declare in parallel. Each declaration is a round trip: at 30 ms each, 65 declarations took
 * 2.2 s sequentially, and 0.6 s on 8 channels.
 */
const CHANNELS = 8;

/**
 * Declares everything in `plan`. In `verify` mode, only checks that the queues and exchanges exist (AMQP cannot check
 * bindings). Uses temporary channels, because a rejected declaration closes its channel. If several declarations fail,
 * throws the error of the earliest in the plan.
 *
 * @throws RejectedError `conflict`, naming the argument that differs, or `not_found`, naming the missing resource
 */
export async function declare(
  model: ChannelModel,
  plan: readonly Declaration[],
  mode: TopologySettings['mode'],
  broker: BrokerSettings,
): Promise<void> {
  const channels = await Promise.all(
    Array.from({ length: Math.min(CHANNELS, plan.length) }, () => openChannel(model)),
  ).catch((error: unknown) => {
    throw brokerCause(error, broker);
  });
  const apply = async (channel: Channel, one: Declaration) => {
    const isChecked = mode === 'verify' || ('checkOnly' in one && one.checkOnly);
    await (isChecked ? check : assertDeclaration)(channel, one).catch((error: unknown) => {
      throw explainRefusal(error, one, broker);
    });
  };
  const bindings = plan.filter(({ kind }) => kind === 'binding');
  const bound = plan.filter(({ kind }) => kind !== 'binding');
  try {
    // Queues and exchanges must exist before they are bound.
    await applyAll(channels, bound, apply);
    await applyAll(channels, bindings, apply);
  } finally {
    await Promise.all(channels.map((channel) => closeWithTimeout(channel.close())));
  }
}

/** Applies the declarations in parallel, one per channel at a time. Starts no new declarations after a failure. */
async function applyAll(
  channels: readonly Channel[],
  declarations: readonly Declaration[],
  apply: (channel: Channel, declaration: Declaration) => Promise<void>,
): Promise<void> {
  const failures = new Map<number, unknown>();
  const remaining = declarations.entries();
  await Promise.all(
    channels.map(async (channel) => {
      for (const [index, declaration] of remaining) {
        if (failures.size > 0) return;
        await apply(channel, declaration).catch((error: unknown) => failures.set(index, error));
      }
    }),
  );
  if (failures.size > 0) throw failures.get(Math.min(...failures.keys()));
}

async function assertDeclaration(channel: Channel, one: Declaration): Promise<void> {
  const { arguments: args } = one;
  const options = { durable: true, arguments: args };
  if (one.kind === 'exchange') await channel.assertExchange(one.name, one.type, options);
  else if (one.kind === 'queue') await channel.assertQueue(one.name, options);
  else {
    const operation = one.isOld ? 'unbindQueue' : one.to === 'queue' ? 'bindQueue' : 'bindExchange';
    await channel[operation](one.destination, one.source, one.routingKey, args);
  }
}

/** Checks that a queue or exchange exists. If not, the call rejects and RabbitMQ closes the channel. */
export async function check(
  channel: Channel,
  declaration: { readonly kind: 'queue' | 'exchange'; readonly name: string } | { kind: 'binding' },
): Promise<void> {
  if (declaration.kind === 'exchange') await channel.checkExchange(declaration.name);
  if (declaration.kind === 'queue') await channel.checkQueue(declaration.name);
}

function explainRefusal(error: unknown, declaration: Declaration, broker: BrokerSettings): Error {
  const cause = brokerCause(error, broker);
  if (!(cause instanceof RejectedError) || !('name' in declaration)) return cause;
  const { kind, name } = declaration;
  if (cause.code === 'not_found') {
    return new RejectedError(
      'not_found',
      `The ${kind} "${name}" does not exist.`,
      'Create it, correct the name, or set Topology to Declare What Is Missing.',
      { cause },
    );
  }
  if (cause.code !== 'conflict') return cause;
  const differs = conflictingArgument(messageOf(error));
  if (!differs) return cause;
  const { argument, wanted, current } = differs;
  // Use Existing Queue applies only to the task queue, which is the only declaration that has `checkOnly`.
  const mode = 'checkOnly' in declaration ? 'Use Existing Queue' : 'Verify Only';
  return new RejectedError(
    'conflict',
    `The ${kind} "${name}" already exists with a different "${argument}": it has ${current}, but this node needs ${wanted}.`,
    kind === 'queue'
      ? `Queue arguments cannot be changed. Set Topology to ${mode}, use another queue name, or delete the queue when it is empty.`
      : 'Set Exchange Type to the existing type, use another exchange name, or set Topology to Verify Only.',
    { cause: error },
  );
}

/**
 * Parses RabbitMQ's error "inequivalent arg 'x' for queue 'q' in vhost '/': received 'a' but current is 'b'". An unset
 * argument appears as `none`.
 */
function conflictingArgument(text: string) {
  const [, argument] = /inequivalent arg '([^']+)'/.exec(text) ?? [];
  const [, wanted] = /^.*received (?:the value )?(none|'[^']*')/s.exec(text) ?? [];
  const [, current] = /^.*but current is (?:the value )?(none|'[^']*')/s.exec(text) ?? [];
  return argument && wanted && current ? { argument, wanted, current } : undefined;
}
