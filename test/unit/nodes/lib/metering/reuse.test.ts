import type { ISupplyDataFunctions } from 'n8n-workflow';

import { cacheKeysOf } from '../../../../../nodes/lib/metering/reuse';
import type { LiveToken } from '../../../../../src';

const REQUEST = {
  ...{ workflow: 'w', node: 'Model', fingerprint: 'f', model: 'm', prompt: 'Add.' as unknown },
  ...{ settings: {}, options: {}, credential: {} },
};

let attempts = 0;

/** Returns the cache keys of a request. By default, the request is the first of a new attempt. */
function keysOf(changes: Partial<typeof REQUEST> = {}, fence = (attempts += 1)) {
  const { workflow, node, fingerprint, model, prompt, ...rest } = { ...REQUEST, ...changes };
  const context = { getWorkflow: () => ({ id: workflow }), getNode: () => ({ name: node }) };
  const token = { queueId: 'q', key: 'a', fence, fingerprint } as LiveToken;
  const keys = cacheKeysOf(
    context as ISupplyDataFunctions,
    { token },
    {
      content: { model, settings: rest.settings, messages: [{ role: 'user', content: prompt }] },
      responder: { settings: rest.options, credentials: [rest.credential] },
    },
  );
  return keys ? [keys.exact, keys.similar] : [];
}

test('identical requests of one attempt get different cache keys, and the numbering restarts with each attempt', () => {
  const [first, second] = [keysOf(), keysOf({}, attempts)];
  expect(new Set([...first, ...second]).size).toBe(4);
  expect(keysOf()).toEqual(first);
});

test.each<Partial<typeof REQUEST>>([
  ...[{ workflow: 'other' }, { node: 'Other' }, { fingerprint: 'g' }, { model: 'other' }],
  ...[{ prompt: 'Multiply.' }, { settings: { user: 'b' } }, { settings: { metadata: { a: 1 } } }],
  ...[{ options: { topK: 1 } }, { credential: { headerValue: 'b' } }],
])('both cache keys change with %j', (change) => {
  expect(new Set([...keysOf(), ...keysOf(change)]).size).toBe(4);
});

test('a renewed OAuth access token keeps the cache keys only if the account is known to be the same', () => {
  const isKept = (grantType: string, ...refreshTokens: string[]) => {
    const [before, after] = [0, 1].map((at) => {
      const oauthTokenData = { access_token: at, refresh_token: refreshTokens[at] };
      return keysOf({ credential: { grantType, oauthTokenData } }).join();
    });
    return before === after;
  };
  expect(isKept('clientCredentials')).toBe(true);
  expect(isKept('authorizationCode', 'a', 'a')).toBe(true);
  expect(isKept('authorizationCode', 'a', 'b')).toBe(false);
  expect(isKept('authorizationCode')).toBe(false);
});

test('a request that cannot be serialised gets no cache key and causes no error', () => {
  const circular: unknown[] = [];
  circular.push(circular);
  expect([keysOf({ prompt: circular }), keysOf({ options: circular })]).toEqual([[], []]);
});
