import { readableName, titleOf } from '../../../../src/base/domain/taskTitle';

const UUID = '7e341e23-1111-4222-8333-444455556666';
const ROW = { id: 3, createdAt: '2026-12-28T23:46:41.092Z', updatedAt: '2026-12-28T23:51:46.862Z' };

describe('the title of a task', () => {
  test.each([
    [{ id: 4, text: 'Dear shop', Subject: 'Refund' }, 'Refund'],
    [{ user: { name: 'Ada' }, chat_input: ' Where is\n my parcel? ' }, 'Where is my parcel?'],
    [{ headers: { name: 'curl' }, query: {}, body: { topic: 'Heat pumps' } }, 'Heat pumps'],
    [{ id: UUID, country: 'Poland', year: 2030, title: '' }, 'Poland, year 2030'],
    [
      { company: 'Company 3', notes: 'BROKEN notes', summary: null, ...ROW },
      'Company 3, BROKEN notes',
    ],
    [{ row_number: 4, Company: 'Acme', Staff: '120' }, 'Acme, Staff 120'],
    [{ amount: 12.5, summary: null, ...ROW }, 'amount 12.5'],
    [{ summary: null, ...ROW }, 'id 3'],
    [{ pin: 1234, sizes: [4, 5] }, '4, 5'],
    [{ at: '2026-12-28 23:46' }, 'at 2026-12-28 23:46'],
    [{ user: 'ada', Password: 'hunter2', credentials: { name: 'x' } }, 'ada'],
    [{ text: 'use sk-abcDEF1234567890abcDEF now' }, 'use *** now'],
    [{ text: 'word '.repeat(9999) }, `${'word '.repeat(15)}word…`],
    [{ isUrgent: true, list: [] }, undefined],
    [{ fields: [{ key: 'password', value: 'hunter2' }] }, undefined],
    [undefined, undefined],
  ])("is taken from the task's data and contains no secrets (case %#)", (data, title) => {
    expect(titleOf(data)).toBe(title);
  });
});

describe('the display name of a task', () => {
  test.each([
    [{ key: UUID, taskId: 'doc-42', title: 'Refund' }, 'Refund'],
    [{ key: UUID, taskId: 'doc-42', ref: 'pg:docs/42' }, 'doc-42'],
    [{ key: 'order-7', taskId: UUID }, 'order-7'],
    [{ key: UUID, ref: 'https://a.test/x?token=abc123' }, 'https://a.test/x?token=***'],
    [{ key: UUID, taskId: `${UUID}.4`, ref: 'claim:abc' }, '7e341e23….4'],
  ])('is the most readable of its title, ID, key and ref (%j gives "%s")', (task, name) => {
    expect(readableName(task)).toBe(name);
  });
});

test.each([1, 18, 19, 21, 200])('a gap of %i spaces does not shorten a title', (gap) => {
  const rest = 'word '.repeat(40);
  expect(titleOf({ text: `Dear${' '.repeat(gap)}${rest}` })).toBe(`Dear ${rest.slice(0, 74)}…`);
});
