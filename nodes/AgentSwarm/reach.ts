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
} from '../../src';
import { DeliveryFinder, genuineToken } from '../executions/deliveryFinder';
import { field, shownIf } from '../shared/fields';
import { isTool } from '../internals/execution';
import { nameOfCaller, nameOfExecution } from '../executions/origin';
import { requireRedis } from './credentials';

export const reachOption = field.choice(
  'Agent Access',
  "What an AI agent may access with this tool. Restricting it protects other users' data from prompt injection.",
  {
    choices: {
      everything: ['Everything', 'Any task, group or payload that the agent names'],
      own: [
        'Only What Its Task Created',
        'What earlier tool calls for the same task dispatched, fanned out or stored',
      ],
    },
    default: 'own',
    show: { '@tool': [true] },
  },
);

/** For an operation without other options. */
export const toolOptions = shownIf({ '@tool': [true] }, field.options({ reach: reachOption }));

const KINDS = { task: 'a task', group: 'a group', claim: 'a payload' };

type MayReach = (thing: CreatedItem) => boolean;

/** What a run may use: what its tasks were given by their senders, and what was made for them. */
interface RunGrants {
  readonly tokens: readonly LiveToken[];
  /**
   * What makes things: the task, so that its next attempt may use them too; for several tasks, or none, the execution.
   */
  readonly creator: string;
  /** The name that version 1.0 gave it, if it began then. */
  readonly former?: string | undefined;
  /** Key of the task, if the creator is one. */
  readonly own?: string;
}

/**
 * What the tools of an AI agent may read and change, and which payloads a node passes on with a task or a result. A name
 * in a text gives no right: the text may come from anybody. Without an agent an operation may use whatever it names.
 */
export class Reach {
  private readonly finder: DeliveryFinder;
  private run: Promise<RunGrants> | undefined;
  private own: Promise<MayReach> | undefined;

  constructor(private readonly context: IExecuteFunctions) {
    this.finder = new DeliveryFinder(context);
  }

  /** Allows later nodes and tool calls of this run to use these: it made them, or was given them. */
  async add(things: readonly CreatedItem[]): Promise<void> {
    // Without an agent nobody asks for tasks and groups.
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
   * @returns undefined when everything is allowed
   *
   * @throws ValidationError when a tool has no Redis, which knows what belongs to it
   */
  async limits(): Promise<MayReach | undefined> {
    const { context } = this;
    if (!isTool(context)) return undefined;
    if (context.getNodeParameter('options.reach', 0, 'own') === 'everything') return undefined;
    return await this.ofRun();
  }

  /** The same for dead letters, by the keys and queues of their tasks. */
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

  /** @throws ValidationError when the agent may not use it */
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
   * The trigger loads a payload that the `ref` of a task names, so an agent may pass on only those that it may use
   * itself.
   *
   * @returns a function that throws a ValidationError when a value names any other
   */
  async refs(): Promise<(value: unknown) => void> {
    // Without Redis no payload is allowed; tasks that name none are sent all the same.
    const mayReach = await this.limits().catch(() => () => false);
    return (value) => {
      const claims = mayReach ? claimsWithin(value) : [];
      const forbidden = claims.find((name) => !mayReach?.({ kind: 'claim', name }));
      if (forbidden !== undefined) throw notAllowed({ kind: 'claim', name: forbidden });
    };
  }

  /** The payloads that this run may use itself, also without an agent: the default of Data is the whole item. */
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
    // Version 1.0 did not say what a sender passes on. Its tasks may use each payload that they name.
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
      // A chat message or another event may name any delivery.
      const token = await genuineToken(context, delivery, withRedis).catch(ifForged);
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
    // A workflow and its sub-workflows share what they make.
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
