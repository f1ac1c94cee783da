import * as fc from 'fast-check';

import {
  joinKey,
  parseMembership,
  readJoinKey,
  serializeMembership,
} from '../../../../src/base/domain/groups';
import { plainResult, resultOf } from '../../../../src/base/domain/outcome';
import { type JoinCondition, joinMessage } from '../../../../src/base/messages/encode';
import { fingerprint, type TaskBody } from '../../../../src/base/domain/taskBody';
import type { Json } from '../../../../src/base/core/json';

const groupId = fc.string({ minLength: 1, maxLength: 60 });
const nonce = fc.stringMatching(/^[0-9a-f]{8}$/);

test('group memberships and join task keys can be serialised and parsed back, whatever the group ID', async () => {
  const index = fc.nat({ max: 99_999 });
  await fc.assert(
    fc.property(
      groupId,
      index,
      fc.integer({ min: 1, max: 32 }),
      nonce,
      (group, index, depth, nonce) => {
        const membership = { group, nonce, index, depth };
        expect(parseMembership(serializeMembership(membership))).toEqual(membership);
        expect(readJoinKey(joinKey({ group, nonce }))).toEqual({ group, nonce });
      },
    ),
  );
});

test('the join task that follows a fan-out has a deterministic message, and belongs to the same group as the parent task', () => {
  const condition: JoinCondition = {
    closed_by: 'deadline',
    total: 3,
    done: 1,
    dead_lettered: 1,
    canceled: 0,
    unpublished: 0,
    open: 1,
    failures: [
      { index: 2, end: 'dead_lettered', reason: 'execution_failed', message: 'no "page"' },
    ],
  };
  const plan = {
    nonce: 'n',
    intent: 'join',
    data: { report: 'q3', group: 'mine' },
    tenant: 'acme',
    outer: { group: 'above', nonce: '00c0ffee', index: 4, depth: 1 },
    parent: 'master',
  };
  const closed = { group: 'g', spec: plan, condition, closedAt: Date.UTC(2026, 0, 1) };
  const write = () => joinMessage('research', closed);
  const message = write();
  expect(write()).toEqual(message);
  const usage = { calls: 2, input_tokens: 9, cached_tokens: 0, output_tokens: 1, cost_usd: null };
  const later = joinMessage('research', { ...closed, usage });
  // An LLM request may report its usage after the group has closed. That must not change the key or fingerprint of the
  // join task (the task that follows the group), or it would count as a new task.
  expect(later.headers).toEqual(message.headers);
  expect(JSON.parse(later.body.toString())).toMatchObject({ data: { group: { id: 'g', usage } } });
  const body = JSON.parse(message.body.toString()) as TaskBody;
  expect(body).toEqual({
    task_id: 'join-g-n',
    intent: 'join',
    tenant: 'acme',
    data: { report: 'q3', group: { id: 'g', ...condition } },
  });
  expect(message).toMatchObject({
    exchange: '',
    routingKey: 'research',
    messageId: 'join-g-n',
    headers: {
      'x-idempotency-key': 'join-g-n',
      'x-swarm-fingerprint': fingerprint(body),
      'x-swarm-group': '4:1:00c0ffee:above',
      'x-swarm-parent': 'master',
    },
  });
});

test("a child's result is read back unchanged from both the wrapped and the plain storage format", async () => {
  const inner = fc.dictionary(fc.constantFrom('result', 'a', '"result":'), fc.jsonValue());
  await fc.assert(
    fc.property(fc.oneof(fc.jsonValue(), inner), (value) => {
      const stored = JSON.stringify({ result: value });
      const same = JSON.parse(JSON.stringify(value)) as Json;
      expect(resultOf(stored).result).toEqual(same);
      expect(resultOf(plainResult(stored)).result).toEqual(same);
    }),
  );
});
