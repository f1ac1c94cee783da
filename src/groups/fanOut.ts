import { randomUUID } from 'node:crypto';

import { RejectedError, ValidationError } from '../core/errors';
import { startLineage } from '../costs/swarms';
import {
  type GroupMembership,
  type GroupOptions,
  groupSchema,
  type GroupSettings,
} from '../domain/groups';
import { DAY_MS } from '../core/time';
import { type DispatchOptions, dispatchSchema, MAX_DELAY_MS } from '../domain/settings';
import type { TaskTenant } from '../domain/task';
import { readSettings } from '../core/validation';
import { checkRound, type Origin, readRequest } from '../dispatch/request';
import { messageFor } from '../dispatch/sendTask';
import type { JoinSpec } from '../messages/encode';
import { type JsonObject, sha256 } from '../core/json';
import { isBlank, textIn } from '../core/values/text';
import type { CheckingPublisher } from '../rabbitmq/bulkPublishing';
import type { WithRedis } from '../redis/client';
import { passedOn, type PassOn } from '../messages/grants';
import {
  type ChildRequest,
  joinKeyOf,
  publishChildren,
  type PublishedChildren,
  readChild,
  register,
} from './children';
import { installationId } from './continuation';
import { describeGroup, type GroupSource } from './description';
import { delegate, type Parent, readParentTask } from './parent';

export interface FanOutWork {
  readonly count: number;
  /** The request of a child. All are read before anything is stored or sent. */
  request(index: number): ChildRequest;
  readonly publisher: CheckingPublisher;
  readonly withRedis: WithRedis;
  readonly passOn?: PassOn | undefined;
  /** The task that fans out. Its queue gets the join. */
  readonly parent?: Parent | undefined;
  /** The tenant to inherit when the parent's token has none: in a manual test, or from an earlier version. */
  readonly tenant?: string | undefined;
  /** Tells this fan-out from others of the same run: the node and its item. */
  readonly place: string;
  /**
   * What asks for the group when there is no parent, by default this call. An event finds its group by this id.
   */
  readonly origin?: Origin | undefined;
  /**
   * Id of the group, up to 200 bytes. Another origin or place may use it again when the join of the group has ended.
   * With a parent it tells groups of one place apart.
   */
  readonly groupId?: string | undefined;
  /** Without a parent: the id of the queue that gets the join. */
  readonly queueId?: string | undefined;
  readonly join?: {
    readonly data?: JsonObject;
    readonly tenant?: string;
    readonly priority?: number;
  };
  /** Without a parent: names the execution whose LLM requests belong to the same swarm. */
  readonly rootExecution?: string | undefined;
  /** Max Cost per Swarm, in billionths of a dollar. */
  readonly swarmLimit?: number | undefined;
  readonly source?: GroupSource | undefined;
  readonly traceparent?: string | undefined;
  readonly settings?: GroupOptions | undefined;
  readonly dispatch?: DispatchOptions | undefined;
  /** Only reads the children. Nothing is stored or sent. */
  readonly dryRun?: boolean | undefined;
}

/** What a group has whose execution continues itself when it has ended, instead of a join. */
export interface Continuation {
  /** The installation of n8n in which the execution waits. */
  readonly installation: string;
  /**
   * Names of what it was asked for. They tell later whether its children are those of a call, or of an earlier attempt
   * that planned others.
   */
  readonly asked: readonly string[];
  /** Called when the group exists, before its children are published. */
  registered?(group: string): void;
}

export interface FannedOut extends PublishedChildren {
  readonly group_id: string;
  /** The group already existed, so its first registration was kept. */
  readonly known: boolean;
}

const DRY_GROUP = 'test';
/** How long the results are kept for the next attempt of a task that continued with them, ms: no delay is longer. */
const KEPT_MS = MAX_DELAY_MS + DAY_MS;

/**
 * Fans tasks out as a group. All children are registered before the first is published, so that no end is missed. A
 * repeated fan-out for the same task, node and item publishes only the children that are missing. Nothing waits for the
 * children: the join is a task of its own.
 *
 * @param continuation when there is no join, but an execution that waits
 * @throws ValidationError when there are no children, too many, or an invalid one, or when the run no longer owns the
 *   task; nothing was sent
 * @throws RejectedError `conflict` when another run registers the same group; `invalid_option` when groups are nested
 *   too deep
 * @throws UnavailableError when a server is unavailable; safe to repeat
 */
export async function fanOut(work: FanOutWork, continuation?: Continuation): Promise<FannedOut> {
  const { count, parent, publisher, traceparent } = work;
  const settings = readSettings(groupSchema, work.settings ?? {});
  const dispatchSettings = readSettings(dispatchSchema, work.dispatch ?? {});
  checkCount(count, settings);
  const round = parent ? (parent.round ?? 0) + 1 : 0;
  checkRound(round, dispatchSettings.maxRounds);
  const inherited = inheritedTenant(work);
  const readChildren = (group: string) =>
    Array.from({ length: count }, (_, index) => {
      const request = work.request(index);
      const tenant = isBlank(request.tenant) ? inherited?.name : request.tenant;
      return readChild(index, { ...request, tenant }, group, dispatchSettings);
    });
  if (work.dryRun) {
    const { length } = readChildren(DRY_GROUP);
    return { group_id: DRY_GROUP, children: length, published: 0, failed: 0, known: false };
  }
  return await work.withRedis(async (redis) => {
    const parentTask = parent && (await readParentTask(redis, parent));
    const membership = parentTask?.membership;
    // An execution that continues ends its task itself, also in the group of that.
    const outer = continuation ? undefined : membership;
    const queueId = continuation
      ? installationId(continuation.installation)
      : (parent?.queueId ?? work.queueId);
    if (queueId === undefined) throw noQueue();
    const { origin = { name: randomUUID() } } = work;
    const group = groupIdOf(work, parentTask?.since, origin);
    const delegated = parentTask?.delegate;
    if (outer && delegated !== undefined && delegated !== group) throw alreadyFannedOut(delegated);
    const isFirst = delegated === undefined ? !parentTask?.successor : delegated === group;
    const isSuccessor = isFirst && !continuation;
    const callbacks = isSuccessor ? (parentTask?.callbacks ?? []) : [];
    const depth = depthIn(membership, settings);
    const children = readChildren(group);
    const joinTenant = textIn(work.join?.tenant) ?? inherited?.name;
    const join: JoinSpec = {
      intent: settings.joinIntent,
      ...work.join,
      tenant: joinTenant,
      ...tenantMark(inherited, joinTenant, ''),
      claims: await passedOn(work.join?.data ?? {}, work.passOn),
      traceparent,
      parent: parent?.key,
      outer,
      callbacks,
      round,
      client: parent?.client,
      asked: continuation?.asked,
    };
    checkJoin(join, group);
    // An execution that has taken this group may wait for others that it sent with it.
    const keptMs = parent ? KEPT_MS : settings.deadlineMs + DAY_MS;
    // Before the group exists, so that a cancel of the parent cannot miss it.
    if (parent) await delegate(redis, parent, '', group);
    const starter = parent ?? work.rootExecution ?? randomUUID();
    const messages = await register(redis, {
      group,
      lineage: await startLineage(redis, starter, work.swarmLimit, settings.deadlineMs),
      about: {
        ...(await describeGroup(redis, work.source ?? {}, parent, children)),
        tenant: joinTenant,
      },
      origin: parent ? 'event' : origin,
      place: work.place,
      queueId,
      settings: continuation ? { ...settings, deduplicationMs: keptMs } : settings,
      join,
      children,
      message(child, nonce) {
        const { index } = child;
        // With its index, so that two children with the same content are two tasks.
        const key = `child-${group}-${nonce}-${index}`;
        const childMembership = { group, nonce, index, depth };
        const mark = tenantMark(inherited, child.request.reference.tenant, child.request.exchange);
        return messageFor(
          child,
          { key, child: childMembership, parent: parent?.key, round, ...mark },
          {
            settings: dispatchSettings,
            withRedis: (operation) => operation(redis),
            passOn: work.passOn,
          },
        );
      },
    });
    continuation?.registered?.(group);
    if (parent) {
      // The join of a group that existed already names only the recipients of that time.
      const passed = messages ? callbacks : [];
      const successor = isSuccessor
        ? { key: await joinKeyOf(redis, group), callbacks: passed }
        : undefined;
      await delegate(redis, parent, outer || callbacks.length > 0 ? group : '', '', successor);
    }
    const { window } = dispatchSettings;
    const published = await publishChildren(redis, publisher, group, messages, window);
    return { group_id: group, ...published, known: !messages };
  });
}

function inheritedTenant({ parent, tenant }: FanOutWork): TaskTenant | undefined {
  // The token of an earlier release may have the name with stray spaces.
  const name = textIn(parent?.tenant?.name ?? tenant);
  return name === undefined ? undefined : { name, isFixed: parent?.tenant?.isFixed ?? false };
}

/**
 * Makes an inherited tenant apply at a trigger that takes tenants from routing keys. A routing key that the workflow
 * chose for an exchange still wins, except over the fixed tenant of an API client.
 *
 * @param exchange empty for a message that goes directly to a queue
 */
function tenantMark(
  inherited: TaskTenant | undefined,
  tenant: string | null | undefined,
  exchange: string,
): Pick<JoinSpec, 'hasFixedTenant' | 'hasInheritedTenant'> {
  if (!inherited || tenant !== inherited.name) return {};
  if (inherited.isFixed) return { hasFixedTenant: true };
  return exchange === '' ? { hasInheritedTenant: true } : {};
}

function checkCount(count: number, { maxChildren, joinWhen, atLeast = 1 }: GroupSettings): void {
  if (count < 1) {
    throw new ValidationError(
      'Task List',
      'is empty',
      'Fan out at least one task, or continue without this node.',
    );
  }
  if (count > maxChildren) {
    throw new ValidationError(
      'Task List',
      `has ${count} tasks, more than ${maxChildren}`,
      'Split them into several groups, or raise Max Tasks.',
    );
  }
  if (joinWhen === 'at_least' && atLeast > count) {
    throw new ValidationError(
      'Min Successes',
      `is ${atLeast}, but there are only ${count} tasks`,
      `Enter a number up to ${count}.`,
    );
  }
}

/** Digits of the hash that is the id of a group with a parent. */
const ID_DIGITS = 32;
const MAX_ID_BYTES = 200;

function groupIdOf(
  { parent, place, groupId }: FanOutWork,
  since: string | undefined,
  origin: Origin,
): string {
  const idOf = (...identity: readonly (string | undefined)[]) =>
    sha256(JSON.stringify(identity)).slice(0, ID_DIGITS);
  if (parent) return idOf(parent.queueId, parent.key, since, place, groupId ?? '');
  if (groupId === undefined) return origin === 'event' ? randomUUID() : idOf(origin.name, place);
  if (groupId !== '' && Buffer.byteLength(groupId) <= MAX_ID_BYTES) return groupId;
  throw new ValidationError(
    'Group ID',
    `is empty, or longer than ${MAX_ID_BYTES} bytes`,
    'Enter a different ID, or remove the option.',
  );
}

function depthIn(outer: GroupMembership | undefined, { maxDepth }: GroupSettings): number {
  const depth = (outer?.depth ?? 0) + 1;
  if (depth <= maxDepth) return depth;
  throw new RejectedError(
    'invalid_option',
    `Groups are nested ${depth} levels deep, more than ${maxDepth}.`,
    'Check whether tasks fan out in a loop, or raise Max Depth.',
  );
}

/** Largest Join Data as JSON, in bytes, so that the join with its failures still fits into a message. */
const MAX_JOIN_DATA_BYTES = 32 * 1024;

/** Checks the join now, because it is sent later, when no user is there to correct it. */
function checkJoin({ intent, data, tenant, priority }: JoinSpec, group: string): void {
  try {
    readRequest({ to: { kind: 'queue', queue: 'join' }, intent, data, tenant, priority });
  } catch (error) {
    if (!(error instanceof ValidationError)) throw error;
    throw new ValidationError(`Join of "${group}"`, `is not valid: ${error.message}`, error.hint);
  }
  const bytes = Buffer.byteLength(JSON.stringify(data ?? {}));
  if (bytes <= MAX_JOIN_DATA_BYTES) return;
  throw new ValidationError(
    'Join Data',
    `is ${bytes} bytes, which exceeds the limit of ${MAX_JOIN_DATA_BYTES}`,
    'Store it with Payload: Store, and use its claim.',
  );
}

function alreadyFannedOut(group: string): ValidationError {
  return new ValidationError(
    'Delivery',
    `belongs to a subtask that has already fanned out "${group}", and a subtask can fan out only once`,
    'Send all of its subtasks in one group.',
  );
}

function noQueue(): ValidationError {
  return new ValidationError(
    'Join Queue',
    'is empty, and no Agent Swarm Trigger started this execution',
    'Add the Join Queue option, and enter a queue that an Agent Swarm Trigger consumes.',
  );
}
