import type { IExecuteFunctions } from 'n8n-workflow';

const shown = new WeakMap<object, Set<string>>();

/** Shows a message above the node's output once, however many items cause it. */
export function hintOnce(
  context: Partial<Pick<IExecuteFunctions, 'addExecutionHints'>>,
  message: string,
  type: 'info' | 'warning' = 'info',
): void {
  const messages = shown.get(context) ?? new Set<string>();
  if (messages.has(message)) return;
  shown.set(context, messages.add(message));
  context.addExecutionHints?.({ message, location: 'outputPane', type });
}
