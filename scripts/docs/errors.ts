import type { Refusal } from '../../src/base/domain/refusal';
import { REFUSAL_RULES } from '../../src/base/failures/rules';
import { withGenerated } from './generatedPart';

const TITLES: Readonly<Record<Refusal, string>> = {
  rate_limited: 'Rate limited',
  overloaded: 'Overloaded',
  closed: 'Credits exhausted',
  too_large: 'Request too large',
};

/** Renders docs/reference/behaviour/guarantees.md with its list of recognised provider errors. */
export function renderGuarantees(): string {
  const refusals = Object.entries(TITLES).map(([refusal, title]) => {
    const rules = REFUSAL_RULES.filter((rule) => rule.refusal === refusal);
    return `### ${title}\n\n${rules.map(({ example }) => `- ${example}`).join('\n')}`;
  });
  return withGenerated('reference/behaviour/guarantees.md', refusals.join('\n\n'));
}
