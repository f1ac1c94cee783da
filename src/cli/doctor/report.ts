import { counted } from '../../base/core/format';
import { formatLines } from '../options';
import { type Finding, LEVELS } from './findings';

const WIDTH = 8;

/** The findings as text, with a summary in the last line. */
export function formatFindings(all: readonly Finding[]): string {
  const findings = mergeRepeats(all);
  const lines = findings.flatMap(({ level, check, message, hint, source }) => [
    `${level.toUpperCase().padEnd(WIDTH)} ${check}: ${message} (${source})`,
    ...(hint === undefined ? [] : [`${' '.repeat(WIDTH)} -> ${hint}`]),
  ]);
  const counts = LEVELS.map((level) => {
    const { length } = findings.filter((one) => one.level === level);
    return level === 'problem' || level === 'warning'
      ? counted(length, level)
      : `${length} ${level}`;
  });
  return formatLines([...lines, counts.join(', ')]);
}

/**
 * Merges findings that differ only in their queue. Also merges the reports of checks that failed for the same reason.
 */
function mergeRepeats(findings: readonly Finding[]): Finding[] {
  const groups = new Map<string, { first: Finding; queues: string[] }>();
  for (const finding of findings) {
    const key = JSON.stringify([finding.level, messageFor(finding, []), finding.hint]);
    const group = groups.get(key) ?? { first: finding, queues: [] };
    if (finding.queue !== undefined) group.queues.push(finding.queue);
    groups.set(key, group);
  }
  return [...groups.values()].map(({ first, queues }) => ({
    ...first,
    message: messageFor(first, queues.sort()),
  }));
}

function messageFor({ message, queue }: Finding, queues: readonly string[]): string {
  if (queue === undefined) return message;
  return message.replace(`"${queue}"`, () => queues.map((name) => `"${name}"`).join(', '));
}
