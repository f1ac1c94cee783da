import type { INode, ISupplyDataFunctions } from 'n8n-workflow';

import { fieldsIn } from '../../src/internal';
import type { BlockingCallback, Message } from '../lib/langchain/types';
import { parentContext } from '../lib/n8nInternals/runningExecution/subNode';
import { runningNode } from '../lib/n8nInternals/runningExecution/workflowNodes';
import { nodeError } from '../lib/forms/errors';
import { expressionsInFixed } from '../lib/forms/parameters';
import { executionView } from '../lib/metering/executionView';

/** A parameter that contains `{{ }}` expression syntax but is in Fixed mode, so n8n does not evaluate it. */
interface FixedPrompt {
  readonly node: string;
  readonly text: string;
  readonly expression: string;
  /** Whether the expression would evaluate to a non-empty value in this run. */
  readonly hasValue: boolean;
}

/** Recursively collects all strings in a value. */
function textsIn(value: unknown): string[] {
  if (typeof value === 'string') return [value];
  return typeof value === 'object' && value !== null ? Object.values(value).flatMap(textsIn) : [];
}

/**
 * Rejects LLM requests whose prompt contains an unevaluated expression, such as `{{ $json.text }}`. This happens when a
 * user leaves the prompt field in n8n's Fixed mode instead of Expression mode. The model would still respond, and the
 * task would succeed with a wrong result.
 *
 * A prompt may also quote an expression on purpose. So a prompt is rejected only if it contains the full text of a
 * Fixed field from the calling node. For a system message there is a second condition: the expression must have a value
 * in this run.
 *
 * @returns `callback`, extended to check each prompt first
 */
export function refuseFixedPrompts(
  callback: BlockingCallback,
  context: ISupplyDataFunctions,
  itemIndex: number,
): BlockingCallback {
  const found = findFixedPrompts(context, itemIndex);
  if (found.length === 0) return callback;
  const check = (prompts: readonly (Message | string)[]) => {
    for (const prompt of prompts) {
      const { type, content } = typeof prompt === 'string' ? { content: prompt } : fieldsIn(prompt);
      const texts = textsIn(content);
      const fixed = found.find(
        ({ text, hasValue }) =>
          (type !== 'system' || hasValue) && texts.some((each) => each.includes(text)),
      );
      if (!fixed) continue;
      const refusal = refusalOf(context.getNode(), fixed);
      executionView(context).enter({ prompt: fixed.text }).refused(refusal);
      throw refusal;
    }
  };
  return {
    ...callback,
    handleChatModelStart: async (llm, messages, ...others) => {
      check(messages.flat());
      await callback.handleChatModelStart(llm, messages, ...others);
    },
    handleLLMStart: async (llm, prompts, ...others) => {
      check(prompts);
      await callback.handleLLMStart(llm, prompts, ...others);
    },
  };
}

function findFixedPrompts(context: ISupplyDataFunctions, itemIndex: number): FixedPrompt[] {
  const hasValue = (expression: string) => {
    try {
      return (context.evaluateExpression(expression, itemIndex) ?? '') !== '';
    } catch {
      return false;
    }
  };
  // Check two nodes: the model's parent node, and the agent or chain that is running. They are the same node, unless
  // the model is attached to a sub-node such as an output parser.
  const callers = new Set([parentContext(context).getNode(), runningNode(context)]);
  return [...callers].flatMap((caller) =>
    textsIn(caller?.parameters).flatMap((text) => {
      const expressions = expressionsInFixed(text);
      const [expression] = expressions;
      if (!caller || expression === undefined) return [];
      const known = { node: caller.name, text: text.trim(), expression };
      return [{ ...known, hasValue: expressions.some(hasValue) }];
    }),
  );
}

/**
 * Builds the error for a prompt that contains an unevaluated expression. A retry would send the same prompt, so the
 * error message includes "HTTP 400" to prevent retries.
 */
function refusalOf(node: INode, { node: caller, expression }: FixedPrompt) {
  return nodeError(node, {
    message: `Switch the prompt of "${caller}" from Fixed to Expression: the model would get the text ${expression} instead of its value (HTTP 400)`,
    description: 'The model was not called. Hover over the prompt field and select Expression.',
  });
}
