import type { INode } from 'n8n-workflow';

import { formatNames, RETRY_FROM, type RetryFrom, ValidationError } from '../../src/internal';
import { callsWorkflow } from '../lib/executions/unmetered/paidNodes';
import { retryOptionOf } from '../lib/forms/retryOptions';
import { behaviourOf, defaultOf } from '../lib/forms/versions';
import { nameKeyOf } from '../lib/steps/effects';

/* Reads the fields under Retries that only executions use. None of them allows an expression. */

/** @throws ValidationError if a workflow's JSON has another value than the choices */
export function readRetryFrom(trigger: INode): RetryFrom {
  const byDefault = behaviourOf(trigger).retriesFromFailedNode
    ? defaultOf(trigger, 'retryFrom')
    : 'trigger';
  const chosen = RETRY_FROM.find(
    (each) => each === (retryOptionOf(trigger, 'retryFrom') ?? byDefault),
  );
  if (chosen) return chosen;
  throw new ValidationError(
    'Retry From',
    'is not one of its choices',
    'Select Last Write, Failed Node or Trigger.',
  );
}

/** @throws ValidationError if a workflow's JSON has another value than the choices */
export function waitsForTools(trigger: INode): boolean {
  const chosen = retryOptionOf(trigger, 'atToolRateLimit') ?? defaultOf(trigger, 'atToolRateLimit');
  if (chosen !== 'wait' && chosen !== 'tell_agent')
    throw new ValidationError(
      'When a Tool Is Rate Limited',
      'is not one of its choices',
      'Select Wait and Call It Again or Tell the Agent.',
    );
  return chosen === 'wait' && retryOptionOf(trigger, 'ifRunFails') !== 'dead_letter';
}

const withoutQuotes = (name: string): string => name.trim().replace(/^["'“‘](.+)["'”’]$/u, '$1');

/** Returns the names in Nodes That Are Safe to Repeat. A line is split at its commas unless it is the name of a node. */
function readNames(trigger: INode, nodes: readonly INode[]): string[] {
  const given = retryOptionOf(trigger, 'repeatableNodes');
  const known = new Set(nodes.map(({ name }) => nameKeyOf(name)));
  const isKnown = (name: string) => known.has(nameKeyOf(name));
  return [given ?? []]
    .flat()
    .flatMap((text) => (typeof text === 'string' ? text.split(/\r?\n/) : []))
    .flatMap((line) => (isKnown(withoutQuotes(line)) ? line : line.split(/[,;]/)))
    .map((name) => (isKnown(name) ? name : withoutQuotes(name)))
    .filter((name) => name.trim() !== '');
}

/** Returns the `nameKeyOf` of each node that is safe to repeat. */
export const readRepeatable = (trigger: INode, nodes: readonly INode[]): string[] =>
  readNames(trigger, nodes).map(nameKeyOf);

/**
 * Validates the fields when the workflow is published, so that no task fails on them.
 *
 * @throws ValidationError naming the invalid field
 */
export function checkStepOptions(trigger: INode, nodes: readonly INode[]): void {
  readRetryFrom(trigger);
  waitsForTools(trigger);
  // A name may also be that of a node in a sub-workflow.
  if (nodes.length === 0 || nodes.some(callsWorkflow)) return;
  const unknown = readNames(trigger, nodes).filter(
    (name) => !nodes.some((node) => nameKeyOf(node.name) === nameKeyOf(name)),
  );
  if (unknown.length === 0) return;
  throw new ValidationError(
    'Nodes That Are Safe to Repeat',
    `lists ${formatNames(unknown)}, but the workflow has no such node`,
    'Enter the names as they appear on the canvas. If you have renamed a node, change its name here too.',
  );
}
