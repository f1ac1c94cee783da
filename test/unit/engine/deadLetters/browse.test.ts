import { matcher } from '../../../../src/engine/deadLetters/browse';
import { readDeadLetter } from '../../../../src/engine/deadLetters/deadLetter';

test('the dead-letter filter ignores stray spaces around the tenant, in both the filter and the message', () => {
  const of = (tenant?: string) => {
    const body = Buffer.from(JSON.stringify({ task_id: 'a', intent: 'x', tenant }));
    return readDeadLetter({ body, headers: {}, properties: {} });
  };
  const all = [of('acme'), of('acme '), of('globex'), of()];
  expect(all.map(matcher({ tenant: 'acme' }))).toEqual([true, true, false, false]);
  expect(all.map(matcher({ tenant: ' acme', intent: 'x ' }))).toEqual([true, true, false, false]);
});
