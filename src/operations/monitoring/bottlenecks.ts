import { counted } from '../../base/core/format';
import type { Bottleneck } from '../../base/domain/bottleneck';
import type { Wording } from '../../base/domain/wording';
import { modelOf, type QueueSnapshot, waitingIn } from './snapshot';

const ENTER_NUMBER = 'enter a number in Parallel Tasks';

/** The cause of each bottleneck, and how to raise it. */
const CAUSES: Record<Bottleneck['kind'], (name?: string) => readonly [string, string]> = {
  setting: () => [
    'That is the number in Parallel Tasks.',
    'Raise Parallel Tasks in the trigger, and publish.',
  ],
  maximum: () => [
    'That is the most that the trigger chooses by itself.',
    `For more, ${ENTER_NUMBER}.`,
  ],
  rate_limit: (name = '') => [
    `More would only wait for the rate limit of ${modelOf(name)}.`,
    'Raise that limit with the provider, and wherever you have entered it.',
  ],
  no_limits: (name) =>
    name === undefined
      ? ['No metered LLM request shows how much more would fit.', `For more, ${ENTER_NUMBER}.`]
      : [
          `The provider of ${modelOf(name)} reports no rate limit.`,
          `Enter its limits under Options > Model Limits in the trigger, or ${ENTER_NUMBER}.`,
        ],
  slots: (name) => [
    'n8n runs no more executions at once.',
    name === undefined ? 'Start a worker.' : `Raise ${name}, or add workers in queue mode.`,
  ],
  overwrites: (name) => [
    `The rows that ${name} appends would otherwise overwrite each other.`,
    'Switch on Options > Minimise API Calls in that node, or move it after Run in Parallel.',
  ],
  budget: (name) => [
    `LLM requests wait for each other, because each reserves its highest cost from ${name}.`,
    "Lower Maximum Number of Tokens in the chat model's options, or raise the budget.",
  ],
  refusals: (name) => [
    `The service of "${name}" has refused requests as too many (HTTP 429).`,
    "The number rises again by itself. For more, raise that service's quota.",
  ],
  cpu: () => ['n8n is short of CPU time.', 'Use a faster server, or add workers in queue mode.'],
  memory: () => [
    'n8n is short of memory.',
    'Give n8n more memory, and raise --max-old-space-size in NODE_OPTIONS.',
  ],
};

export function wordingOfBottleneck(queue: string, { kind, name, prefetch }: Bottleneck): Wording {
  const [detail, hint] = CAUSES[kind](name);
  return { text: `Queue "${queue}" runs ${counted(prefetch, 'task')} at a time.`, detail, hint };
}

/** Says what limits a queue in which tasks wait. Undefined if something else holds them, which has its own notice. */
export function describeBottleneck(seen: QueueSnapshot): Wording | undefined {
  const { queue, now, paused, outage, holds } = seen;
  if (!now?.bottleneck || !waitingIn(seen) || paused || outage || holds?.length) return undefined;
  return wordingOfBottleneck(queue, now.bottleneck);
}
