import { type INode, type ITriggerFunctions, NodeOperationError } from 'n8n-workflow';

import { formatError, isAgentSwarmError, messageOf, ValidationError } from '../../../src/internal';

/** Converts an engine error to an n8n node error, with the error's hint as the description. */
export function nodeErrorOf(node: INode, error: unknown, itemIndex?: number): NodeOperationError {
  return nodeError(
    node,
    { message: messageOf(error), description: hintOf(error), itemIndex },
    error,
  );
}

/**
 * Converts an error for a trigger to throw. For a published workflow, n8n shows and logs only the message, so the hint
 * is appended to it.
 */
export function triggerErrorOf(context: ITriggerFunctions, error: unknown): NodeOperationError {
  if (context.getMode() === 'manual') return nodeErrorOf(context.getNode(), error);
  return nodeError(context.getNode(), { message: formatError(error) }, error);
}

export function nodeError(
  node: INode,
  wording: {
    readonly message: string;
    readonly description?: string | undefined;
    readonly itemIndex?: number | undefined;
  },
  cause?: unknown,
): NodeOperationError {
  const shown = new NodeOperationError(
    node,
    cause instanceof Error ? cause : wording.message,
    wording,
  );
  // Restore the message. n8n replaces messages that contain a code such as ECONNREFUSED with generic text that does not
  // name the server.
  shown.message = wording.message;
  shown.messages = [];
  return shown;
}

/** Returns an error's advice for the user: `hint` for engine errors, and `description` for n8n errors. */
export function hintOf(error: unknown): string | undefined {
  if (isAgentSwarmError(error)) return error.hint;
  const description = (error as { description?: unknown } | null)?.description;
  return typeof description === 'string' ? description : undefined;
}

/** Form labels, nested in the same structure as the engine settings that they correspond to. */
export interface FieldLabels {
  readonly [setting: string]: FieldLabels | string | undefined;
}

/**
 * Replaces the internal setting name in a ValidationError with the label that the user sees in the form. For example,
 * `hosts.0.port` becomes "Hosts". Other errors are returned unchanged.
 */
export function withLabel(labels: FieldLabels, error: unknown): unknown {
  if (!(error instanceof ValidationError)) return error;
  const label = error.field
    .split('.')
    .reduce<FieldLabels[string]>((at, part) => (typeof at === 'object' ? at[part] : at), labels);
  if (typeof label !== 'string') return error;
  return new ValidationError(label, error.problem, error.hint.replaceAll(error.field, label));
}
