import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import type { SceneName } from '../../support/releases/scenes/scenes';
import {
  FIXTURES,
  loadRelease,
  type Release,
  RELEASES,
  releasesSince,
} from '../../support/releases/release';
import type { StoredData } from '../../support/releases/storedData';

/*
 * The upgrade tests cover only the data that is in the fixtures. If a release stores a new Redis key, task field or message
 * header, these tests fail until a scenario in `test/support/releases/scenes` records it, or it is exempted below with a reason.
 */

const CHANNEL = 'a Pub/Sub channel, which stores nothing';
const NOT_RECORDED = 'not recorded, and the fixtures of this release are frozen';

/** The Redis keys that fixtures need not contain, each with the reason. `*` stands for a variable part of the name. */
const KEYS_LEFT_OUT: Readonly<Record<string, string>> = {
  '{*}:outcomes': CHANNEL,
  '{*}:stops': CHANNEL,
  '{*}:changed-tasks': CHANNEL,
  '{*}:joins-due': CHANNEL,
  '{*}:callbacks-due': CHANNEL,
  '{*}:callback-followers-due': CHANNEL,
  '{*}:released-retries-due': CHANNEL,
  '{*}:controls-changed': CHANNEL,
  '{*}:outage':
    'a status that expires after three minutes; a new trigger detects the outage itself',
  'start-failures': 'a status that expires a minute after its process has stopped',
  '{*}:missing-topology': 'a status that expires 45 seconds after its trigger has stopped',
  'missing-internals': 'a status of running processes, which each of them renews',
  '{workers|*}:full-workers':
    'the heartbeats of running workers, which do not outlive their process',
  '{workers|*}:waiters': 'the heartbeats of running executions, which do not outlive their process',
  '{*}:dead-letters:reader': 'a lock that exists only while a dead-letter queue is read',
  '{group|*}:group:unpublished': 'exists only while a fan-out publishes its children',
  '{rate-limit|*}:rate-limit:waiters': 'waiting requests, which do not outlive their process',
};

const HEADERS_LEFT_OUT: Readonly<Record<string, string>> = {
  'x-swarm-names':
    'only on messages of other programs whose body is the data; unchanged since 1.0.0',
  'x-swarm-requeued': 'only on requeued messages without an ID; unchanged since 1.0.0',
  'x-swarm-deadline': 'an absolute time under the signature, which would be past when a test runs',
  'x-swarm-left-out': 'an informational note about properties that AMQP would reject',
};

/** The fields of a task's record that fixtures need not contain, each with the reason. */
const FIELDS_LEFT_OUT: Readonly<Record<string, string>> = {
  past_lines: 'written only by 1.1.0',
  previous_id:
    'exists only while a task runs from another message than expected; unchanged since 1.1.0',
  timed_out:
    'exists only until the trigger that set it has dead-lettered the task; unchanged since 1.1.0',
  failure:
    'exists only until RabbitMQ confirms a dead letter, whose header `x-swarm-failure` has the same JSON',
};

const GROUP_FIELDS_LEFT_OUT: Readonly<Record<string, string>> = Object.fromEntries(
  `late_at join_dead swarm_calls swarm_input swarm_cached
  swarm_output swarm_cost swarm_unpriced swarm_shared swarm_estimated swarm_list_date swarm_unmetered`
    .split(/\s+/)
    .map((field) => [field, 'only in ended or nested groups; unchanged since 1.2.0']),
);

/** Keys, headers and `<record>.<field>` that are exempt for one release only. The fixtures of later releases must contain them. */
const LEFT_OUT_OF: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  '1.0.0': {
    '{*}:pending-outcomes': NOT_RECORDED,
    'x-swarm-replay-of': NOT_RECORDED,
    'x-swarm-replayed-from': NOT_RECORDED,
    'x-swarm-replayed-at': NOT_RECORDED,
    'x-swarm-replay-batch': NOT_RECORDED,
  },
  '1.3.0': {
    'group.canceled_at': NOT_RECORDED,
    'group.abandoned': NOT_RECORDED,
    'group.joined': NOT_RECORDED,
    'group.sent': NOT_RECORDED,
    'group.join_ended': NOT_RECORDED,
  },
};

function recordingsOf(version: string): StoredData[] {
  const text = readFileSync(join(FIXTURES, version, 'stored.json'), 'utf8');
  const stored = JSON.parse(text) as StoredData & Partial<Record<SceneName, StoredData>>;
  return [stored, stored.features, stored.operations, stored.repairs, stored.journals].filter(
    (one) => one !== undefined,
  );
}

/** Members of `Keys` to skip, because they do not return a complete Redis key. */
const NO_KEYS = ['constructor', 'anyTask', 'ofQueue', 'ofRateLimit'];

/** The keys that other code derives from the name of a key, so that `Keys` does not list them. */
const DERIVED: Readonly<Record<string, string>> = {
  '{*}:callback-index': '{*}:callback-index:*',
  '{swarm|*}:swarm': '{swarm|*}:swarm:cost-estimate:*',
};

/** The argument lists for the members of `Keys` that build several kinds of key, or do not take strings only. */
const ARGUMENTS: Readonly<Record<string, readonly (readonly unknown[])[]>> = {
  idIndex: [
    ['*', 'task_id', '*'],
    ['*', 'ref', '*'],
  ],
  costEstimate: [['*'], ['*', { queueId: '*', key: '*' }]],
};

/**
 * Returns the patterns of all Redis keys of a release, by calling each method of its `Keys` class with `*` as the
 * arguments.
 */
function keyFamiliesOf(release: Release): string[] {
  const { Keys } = release.internal('base/redis/keys', 'redis/keys') as {
    Keys: new (prefix: string) => Record<string, unknown>;
  };
  const keys = new Keys('');
  const members = [...Object.keys(keys), ...Object.getOwnPropertyNames(Keys.prototype)];
  const names = members.flatMap((member) => {
    const build = keys[member];
    if (typeof build !== 'function' || NO_KEYS.includes(member)) return [];
    return (ARGUMENTS[member] ?? [['*', '*']]).flatMap((args) => {
      const built = build.call(keys, ...args) as string | Record<string, string>;
      return typeof built === 'string' ? [built] : Object.values(built);
    });
  });
  // Some names end with a computed hour or hash, so replace that suffix with `*` as well.
  const families = names.map((name) =>
    name.replace(/^:1:/, '').replace(/(?<=(?::minutes|:by-id|:by-ref|^accepted):).+/, '*'),
  );
  const derived = families.flatMap((family) => DERIVED[family] ?? []);
  return [...new Set([...families, ...derived])];
}

/**
 * Returns the longest key pattern that matches `key`. Several can match, such as `{*}:tenant:*` and
 * `{*}:tenant:*:starts`.
 */
function familyOf(key: string, families: readonly string[]): string | undefined {
  const matches = (family: string) => {
    const pattern = family.replace(/[{}|]/g, '\\$&').replaceAll('*', '.+');
    return new RegExp(`^:1:${pattern}$`).test(key);
  };
  return families.filter(matches).sort((one, other) => other.length - one.length)[0];
}

describe.each(RELEASES)('the upgrade fixtures of release %s', (version) => {
  const recordings = recordingsOf(version);
  const listed = (all: readonly string[], leftOut: object) =>
    all.filter((name) => name in { ...leftOut, ...LEFT_OUT_OF[version] });

  test('contain every kind of Redis key, apart from the listed exemptions', async () => {
    const families = keyFamiliesOf(await loadRelease(version));
    const keys = recordings.flatMap((recording) => Object.keys(recording.keys));
    expect(keys.filter((key) => !familyOf(key, families))).toEqual([]);
    const recorded = new Set(keys.map((key) => familyOf(key, families)));
    const missing = families.filter((family) => !recorded.has(family));
    expect(missing).toEqual(listed(families, KEYS_LEFT_OUT));
  });

  test('contain every message header, apart from the listed exemptions', async () => {
    const release = await loadRelease(version);
    const { HEADER } = release.internal('base/domain/names', 'domain/names', 'core/names') as {
      HEADER: Record<string, string>;
    };
    const messages = recordings.flatMap((recording) => recording.messages);
    const headers = Object.values(HEADER);
    const missing = headers.filter(
      (name) => !messages.some(({ properties }) => name in properties.headers),
    );
    expect(missing).toEqual(listed(headers, HEADERS_LEFT_OUT));
  });
});

// Earlier releases have no list of their fields.
describe.each([
  {
    record: 'task',
    since: '1.2.0',
    list: 'STORED_TASK_FIELDS',
    key: /\}:task:/,
    leftOut: FIELDS_LEFT_OUT,
  },
  {
    record: 'group',
    since: '1.3.0',
    list: 'STORED_GROUP_FIELDS',
    key: /\}:group$/,
    leftOut: GROUP_FIELDS_LEFT_OUT,
  },
])(
  'every field of a $record, apart from the listed exemptions,',
  ({ record, since, list, key, leftOut }) => {
    test.each(releasesSince(since))('is in the upgrade fixtures of release %s', async (version) => {
      const lists = (await loadRelease(version)).internal(
        `base/redis/${record}Record`,
        `redis/${record}Record`,
      );
      const fields = [...(Reflect.get(lists as object, list) as ReadonlySet<string>)];
      const recorded = recordingsOf(version)
        .flatMap(({ keys }) => Object.entries(keys))
        .flatMap(([name, { value }]) => (key.test(name) ? Object.keys(value) : []));
      const missing = fields.filter((field) => !recorded.includes(field));
      const isExempt = (field: string) =>
        field in leftOut || `${record}.${field}` in (LEFT_OUT_OF[version] ?? {});
      expect(missing).toEqual(fields.filter(isExempt));
    });
  },
);
