import { MINUTE_MS, type TriggerSettings, type UnmatchedPath } from '../../src/internal';

type ConversationSettings = NonNullable<TriggerSettings['conversation']>;

/** Returns a warning if the debounce interval exceeds Max Wait, otherwise undefined. */
export function describeLongSilence({
  quietMs,
  maxWaitMs,
}: ConversationSettings): string | undefined {
  if (quietMs <= maxWaitMs) return undefined;
  return `Debounce (${quietMs / 1000} s) exceeds Max Wait (${maxWaitMs / 1000} s), so the two add up: a chat that keeps writing is answered ${(quietMs + maxWaitMs) / 1000} s after its first message. To choose that time yourself, set Max Wait under Conversations to at least Debounce.`;
}

export function describeUnmatched({ setting, path, task }: UnmatchedPath): string {
  const found = `found no string or number at ${path.replace(/^=/, '')} in task ${JSON.stringify(task)}`;
  switch (setting) {
    case 'from':
      return `Conversation ID Path ${found}, so the message runs as a separate task, without debouncing. Correct the path, or filter out events that belong to no chat, such as delivery statuses, before Dispatch.`;
    case 'textFrom':
      return `Text Path ${found}, so data.text is empty. That is expected for voice notes and photos, which are in data.messages. Otherwise correct the path under Conversations, or add an alternative with ||.`;
  }
}

/**
 * The minimum time between two "path not found" warnings. A configured path can be missing from many messages. For
 * example, WhatsApp sends up to three status events per reply, and they are structured differently from chat messages.
 */
const WARNING_INTERVAL_MS = 10 * MINUTE_MS;

/**
 * Throttles warnings that a configured JSON path was not found in a message. For each path setting, the first warning
 * is logged immediately. Later warnings are logged at most every ten minutes, with a count of those suppressed.
 */
export function throttledUnmatched(warn: (text: string) => void): (event: UnmatchedPath) => void {
  const warned = new Map<UnmatchedPath['setting'], { readonly at: number; skipped: number }>();
  return (event) => {
    const last = warned.get(event.setting);
    if (last && performance.now() - last.at < WARNING_INTERVAL_MS) {
      last.skipped += 1;
      return;
    }
    warned.set(event.setting, { at: performance.now(), skipped: 0 });
    const more = last?.skipped ? ` Occurrences since the last warning: ${last.skipped}.` : '';
    warn(`${describeUnmatched(event)}${more}`);
  };
}
