import type { IExecuteFunctions } from 'n8n-workflow';

import {
  claimsWithin,
  createdBy,
  type CreatedItem,
  creatorOf,
  type LiveToken,
  mayJoin,
  type PassOn,
  rememberCreated,
  ValidationError,
  type WithRedis,
} from '../../src/internal';
import { DeliveryFinder, verifyToken } from '../lib/executions/deliveryFinder';
import { field, shownIf } from '../lib/forms/fields';
import { isTool } from '../lib/n8nInternals/runningExecution/execution';
import { nameOfCaller, nameOfExecution } from '../lib/executions/origin';
import { requireRedis } from './credentials';

export const reachOption = field.choice(
  'Agent Access',
  "What an AI agent may access with this tool. Restricting it protects other users' data from prompt injection.",
  {
    choices: {
      everything: ['Everything', 'Any task, group or payload that the agent names'],
      own: [
        'Only What Its Task Created',
        'What earlier tool calls for the same task dispatched, fanned out or stored, and the payloads that the task stored or was given',
      ],
    },
    default: 'own',
    show: { '@tool': [true] },
  },
);

/** An Options collection with only Agent Access, for operations that have no other options. */
export const toolOptions = shownIf({ '@tool': [true] }, field.options({ reach: reachOption }));

const KINDS = { task: 'a task', group: 'a group', claim: 'a payload' };

type MayReach = (thing: CreatedItem) => boolean;

/**
 * The permissions of a running node. The node may access anything that `tokens` permit, and anything that `creator`
 * owns.
 */
interface RunGrants {
  readonly tokens: readonly LiveToken[];
  /**
   * The owner recorded for new tasks, groups and payloads. Normally the owner is the current task, so that its retries
   * keep access. If the execution has several tasks or none, the owner is the execution.
   */
  readonly creator: string;
  /**
   * The `creator` name in the format of release 1.0, for a task or execution that started under that release.
   *
   * @compat 1.0.0 data
   */
  readonly former?: string | undefined;
  /** The task's key, if `creator` is a task. */
  readonly own?: string;
}

/**
 * Access control for AI agents. This class decides:
 * - which tasks, groups and stored payloads an agent's tools may read or change
 * - which payload read permissions a node passes on with a task or result
 *
 * Merely knowing an ID gives no access, because the ID may come from untrusted text. Operations that do not run as an
 * agent's tool can access everything.
 */
export class Reach {
  private readonly finder: DeliveryFinder;
  private run: Promise<RunGrants> | undefined;
  private own: Promise<MayReach> | undefined;

  constructor(private readonly context: IExecuteFunctions) {
    this.finder = new DeliveryFinder(context);
  }

  /**
   * Records tasks, groups or payloads that this run created or received. Later nodes and tool calls in the same run may
   * then access them.
   */
  async add(things: readonly CreatedItem[]): Promise<void> {
    // A regular node records only payloads (kind `claim`). It skips tasks and groups, because access to those is
    // checked only when an AI agent calls a tool.
    const needed = isTool(this.context) ? things : things.filter(({ kind }) => kind === 'claim');
    if (needed.length === 0) return;
    const withRedis = await requireRedis(this.context);
    const { creator } = await this.readRun(withRedis);
    await withRedis((redis) => rememberCreated(redis, creator, needed));
  }

  async addClaims(claims: readonly string[]): Promise<void> {
    await this.add(claims.map((name) => ({ kind: 'claim', name })));
  }

  /**
   * Returns a predicate that tests what the agent may access, or undefined if access is unrestricted.
   *
   * @throws ValidationError if a restricted tool has no credential for Redis, where ownership is recorded
   */
  async limits(): Promise<MayReach | undefined> {
    const { context } = this;
    if (!isTool(context)) return undefined;
    if (context.getNodeParameter('options.reach', 0, 'own') === 'everything') return undefined;
    return await this.ofRun();
  }

  /**
   * Returns a predicate that tests whether the agent may access a dead letter, given its task's key and queue. Returns
   * undefined if access is unrestricted.
   */
  async taskLimits(): Promise<
    ((key: string, queue: string | null, deadLetter?: string) => boolean) | undefined
  > {
    const mayReach = await this.limits();
    return (
      mayReach &&
      ((name, queue, deadLetter) =>
        mayReach({ kind: 'task', name, queue: queue ?? '', deadLetter }))
    );
  }

  /** @throws ValidationError if the agent may not access the given task, group or payload */
  async check(thing: CreatedItem): Promise<void> {
    const mayReach = await this.limits();
    if (!mayReach || mayReach(thing)) return;
    if (!mayReach({ ...thing, isChange: false })) throw notAllowed(thing);
    throw new ValidationError(
      'Key',
      `"${thing.name}" belongs to a task that has not started, and others may have sent one with the same key`,
      'Try again when it has started, or let Task: Dispatch deduplicate by content.',
    );
  }

  /**
   * Returns a function that checks the payload references in a value. It throws a ValidationError if the agent may not
   * access one of the payloads.
   *
   * Without this check, an agent could read any payload. It would dispatch a task whose `ref` points to the payload,
   * and the trigger would load that payload.
   */
  async refs(): Promise<(value: unknown) => void> {
    // If permissions cannot be read from Redis, deny all payloads. Tasks that reference no payload can still be sent.
    const mayReach = await this.limits().catch(() => () => false);
    return (value) => {
      const claims = mayReach ? claimsWithin(value) : [];
      const forbidden = claims.find((name) => !mayReach?.({ kind: 'claim', name }));
      if (forbidden !== undefined) throw notAllowed({ kind: 'claim', name: forbidden });
    };
  }

  /**
   * Takes references to stored payloads, and returns only those that this run may read. Only these may be passed on.
   *
   * The check applies to regular nodes too, not just to AI agent tools. By default, a node's Data field is the whole
   * input item, and that item may contain untrusted references.
   */
  readonly passOn: PassOn = async (claims) => {
    const mayReach = await this.ofRun();
    return claims.filter((name) => mayReach({ kind: 'claim', name }));
  };

  private async ofRun(): Promise<MayReach> {
    return await (this.own ??= this.readOwn());
  }

  private async readOwn(): Promise<MayReach> {
    const withRedis = await requireRedis(this.context);
    const { tokens, creator, former, own } = await this.readRun(withRedis);
    const isOld = tokens.some(({ rights }) => rights === undefined);
    const isJoin = tokens.some(({ rights }) => mayJoin(rights));
    const made = await withRedis(async (redis) => [
      await createdBy(redis, creator, isJoin ? own : undefined),
      ...(former === undefined ? [] : [await createdBy(redis, former)]),
    ]);
    // Tasks sent by release 1.0 carry no list of permissions, so they may read every stored payload that they
    // reference.
    // @compat 1.0.0 data
    const named = isOld ? claimsWithin(this.finder.begunWith()) : [];
    const given = [...named, ...tokens.flatMap(({ rights = [] }) => rights)];
    return (thing) =>
      made.some((isMade) => isMade(thing)) ||
      (thing.kind === 'claim' && given.includes(thing.name));
  }

  private async readRun(withRedis: WithRedis): Promise<RunGrants> {
    return await (this.run ??= this.findRun(withRedis));
  }

  private async findRun(withRedis: WithRedis): Promise<RunGrants> {
    const { context, finder } = this;
    const tokens: LiveToken[] = [];
    for (const delivery of await finder.begun()) {
      // Verify the delivery token's signature, because a chat message or other external input can contain a forged
      // token.
      const token = await verifyToken(context, delivery, withRedis).catch(ifForged);
      if (token?.test === false) tokens.push(token);
    }
    const [only, ...more] = tokens;
    if (only && more.length === 0) {
      const { queueId, key, rights } = only;
      const former = `task ${queueId} ${key}`;
      return { tokens, creator: creatorOf(only), former: rights ? undefined : former, own: key };
    }
    const { name, formerName: former } = nameOfExecution(context);
    const caller = await finder.firstCaller();
    // Use the top-level execution as the owner, so that a workflow and its sub-workflows share access to what they
    // create.
    return { tokens, creator: caller ? nameOfCaller(caller) : name, former };
  }
}

function ifForged(error: unknown): undefined {
  if (!(error instanceof ValidationError)) throw error;
}

function notAllowed({ kind, name }: CreatedItem): ValidationError {
  return new ValidationError(
    'Agent Access',
    `does not include ${name}, ${KINDS[kind]} that the task of this agent did not create`,
    'To allow it, set the Agent Access option of this tool to Everything.',
  );
}
