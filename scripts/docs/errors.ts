import type { Condition } from '../../src/base/domain/refusal';
import type { Rule } from '../../src/base/failures/rule';
import { RULES } from '../../src/base/failures/rules';
import { withGenerated } from './generatedPart';

const TITLES: Readonly<Record<Condition, string>> = {
  rate_limited: 'Rate limited',
  overloaded: 'Overloaded',
  closed: 'Credits exhausted',
  unauthorized: 'Login rejected',
  unavailable: 'Unavailable',
  transient: 'Temporary failure',
  too_large: 'Request too large',
  final: 'Final',
  ordinary: 'Any other error',
};

function lineOf({ example, daily, source }: Rule): string {
  const link = source.startsWith('https:') ? ` ([source](${source}))` : '';
  return `- ${daily ? 'Daily quota: ' : ''}${example}${link}`;
}

/** Renders docs/reference/behaviour/errors.md with its list of recognised errors. */
export function renderErrors(): string {
  const sections = Object.entries(TITLES).map(([condition, title]) => {
    const rules = RULES.filter((rule) => rule.condition === condition);
    return `### ${title}\n\n${rules.map(lineOf).join('\n')}`;
  });
  return withGenerated('reference/behaviour/errors.md', sections.join('\n\n'));
}
