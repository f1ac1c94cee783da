import type { ExchangeType } from '../domain/settings';

/** Whether a binding admits a routing key. Fanout and headers exchanges ignore the key. */
export function matchesBinding(type: ExchangeType, pattern: string, routingKey: string): boolean {
  if (type !== 'topic') return type !== 'direct' || pattern === routingKey;
  const words = wordsOf(routingKey);
  // Entry n: whether the pattern so far matches the first n words.
  let matched = [true, ...words.map(() => false)];
  for (const part of wordsOf(pattern)) {
    const first = matched.indexOf(true);
    if (first < 0) return false;
    matched = matched.map((_, n, before) =>
      part === '#' ? n >= first : before[n - 1] === true && (part === '*' || part === words[n - 1]),
    );
  }
  return matched[words.length] === true;
}

const wordsOf = (key: string): string[] => (key === '' ? [] : key.split('.'));
