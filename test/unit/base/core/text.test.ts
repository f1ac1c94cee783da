import { readRunError } from '../../../../nodes/lib/executions/runError';
import { mask } from '../../../../src/base/core/mask';
import { shorten, truncate } from '../../../../src/base/core/text';
import { attemptEntry } from '../../../../src/engine/consumer/settlement/failureContext';

test.each(['🙂', '👩🏽‍💻', '👨‍👩‍👧', '🇩🇪', 'e\u0301', '1️⃣', '𠮷'])(
  'truncate never splits the grapheme %s, whatever the limit',
  (character) => {
    const text = `a${character.repeat(3)}`;
    for (let max = 1; max <= text.length; max += 1) {
      const whole = Math.floor((max - 1) / character.length);
      expect(truncate(text, max)).toBe(`a${character.repeat(whole)}`);
    }
  },
);

test('the ellipsis counts toward the length limit, and a single grapheme longer than the limit is split', () => {
  expect([shorten('abcd', 4), shorten('abcde', 4)]).toEqual(['abcd', 'abc…']);
  expect(truncate(`e${'\u0301'.repeat(9)}`, 3)).toHaveLength(3);
});

test('a truncated error in the attempt history ends with a whole character', () => {
  expect(attemptEntry({ message: '🙂'.repeat(200) }, 0, true)).toContain('🙂…"');
});

test('a password is masked even if it spans the point where an execution error is truncated', () => {
  const message = `${'ab '.repeat(660)}amqp://app:hunter2hunter2@rabbit`;
  expect(mask(readRunError({ message }).message)).not.toContain('hunter');
});
