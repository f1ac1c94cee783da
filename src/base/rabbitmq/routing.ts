import type { Outgoing } from '../domain/message';
import type { ExchangeType, TopologySettings } from '../domain/settings';

/** Whether any of a trigger's bindings matches a message that is sent to its exchange. */
export function isRouted(
  { type, bindings }: NonNullable<TopologySettings['exchange']>,
  message: Pick<Outgoing, 'routingKey' | 'headers'>,
): boolean {
  return bindings.some(({ routingKey, headers }) => {
    if (type !== 'headers') return matchesBinding(type, routingKey, message.routingKey);
    const { 'x-match': mode = 'all', ...wanted } = headers;
    const matches = Object.entries(wanted)
      .filter(([name]) => String(mode).endsWith('-with-x') || !name.startsWith('x-'))
      .map(([name, value]) => message.headers[name] === value);
    return String(mode).startsWith('any') ? matches.includes(true) : !matches.includes(false);
  });
}

/** Whether a routing key matches a binding's pattern. Fanout and headers exchanges ignore the key. */
export function matchesBinding(type: ExchangeType, pattern: string, routingKey: string): boolean {
  if (type !== 'topic') return type !== 'direct' || pattern === routingKey;
  const words = wordsOf(routingKey);
  // `matched[n]` is whether the pattern parts processed so far match the first n words of the routing key.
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
