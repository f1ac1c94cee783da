import { redisSchema } from '../../../../src/base/domain/settings';
import { redisCause, SlotMigratingError } from '../../../../src/base/redis/errors';

const at = (port: number) => ({ host: 'h', port });
const SETTINGS = {
  standalone: redisSchema.parse({ kind: 'standalone', ...at(1), username: 'me' }),
  sentinel: redisSchema.parse({
    kind: 'sentinel',
    sentinels: [at(2), at(3)],
    username: 'me',
    sentinelUsername: 'guard',
  }),
  cluster: redisSchema.parse({ kind: 'cluster', nodes: [at(4), at(5)], username: 'me' }),
};
const MANY = 'Too many Cluster redirections. Last error: ';
const SENTINEL = 'failed to connect to sentinel s:26379 because ';
const LOGIN = 'RejectedError authentication_failed';
const LOST = 'UnavailableError disconnected';
const WRONG_KIND = 'RejectedError unsupported';

test.each<[text: string, kind: keyof typeof SETTINGS, code: string, shown: RegExp]>([
  ['WRONGPASS invalid', 'standalone', LOGIN, /h:1 .*user "me"/],
  ['WRONGPASS invalid', 'cluster', LOGIN, /h:4, h:5 .*user "me"/],
  ['Ready check failed: NOAUTH', 'sentinel', LOGIN, /Fill in Password/],
  ['READONLY You', 'standalone', LOST, /host and port of the primary/],
  ['READONLY You', 'sentinel', LOST, /new primary/],
  ['ERR x: -READONLY You', 'sentinel', LOST, /does not accept writes/],
  ['MOVED 1 h:9', 'standalone', WRONG_KIND, /Set Connection to Cluster/],
  ['CLUSTERDOWN Hash slot', 'sentinel', WRONG_KIND, /Set Connection to Cluster/],
  [`${MANY}ReplyError: CLUSTERDOWN x`, 'cluster', LOST, /is down/],
  ['NOREPLICAS Not enough', 'sentinel', LOST, /cannot run commands/],
  [`${MANY}Error: Connection is closed.`, 'cluster', LOST, /dropped/],
  ['Command timed out', 'cluster', 'UnavailableError timeout', /did not respond in time/],
  ['something new', 'cluster', LOST, /something new The connection is retried/],
  [`${SENTINEL}WRONGPASS invalid`, 'sentinel', LOGIN, /s:26379 .*"guard".*Sentinel User/],
  [`${SENTINEL}NOAUTH Authentication`, 'sentinel', LOGIN, /Fill in Sentinel Password/],
  [`${SENTINEL}Connection is closed.`, 'sentinel', LOST, /Sentinel at s:26379/],
  [
    `${SENTINEL}connect ECONNREFUSED`,
    'sentinel',
    'UnavailableError unreachable',
    /Check Sentinels/,
  ],
  [
    'connected to sentinel s:26379 successfully, but got an invalid reply: null',
    'sentinel',
    'RejectedError not_found',
    /no primary named "mymaster".*Correct Master Name/,
  ],
])('the Redis error "%s" in %s mode becomes %s, with an explanation', (text, kind, code, shown) => {
  const error = redisCause(new Error(text), SETTINGS[kind]);
  expect(`${error.name} ${error.code}`).toBe(code);
  expect(`${error.message} ${error.hint}`).toMatch(shown);
});

test.each(['TRYAGAIN Multiple keys', 'MOVED 1 h:9', 'ASK 1 h:9'])(
  'the Redis Cluster reply "%s" is classified as a slot migration',
  (text) => {
    const error = redisCause(new Error(`${MANY}ReplyError: ${text}`), SETTINGS.cluster);
    expect(error).toBeInstanceOf(SlotMigratingError);
  },
);
