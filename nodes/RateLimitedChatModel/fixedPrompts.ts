import type { INode, ISupplyDataFunctions } from 'n8n-workflow';

import { type BlockingCallback, fieldsOf, type Message } from '../internals/langchain';
import { parentContext } from '../internals/subNode';
import { runningNode } from '../internals/workflowNodes';
import { nodeError } from '../shared/errors';
import { expressionsInFixed } from '../shared/parameters';
import { executionView } from '../metering/executionView';

/** A text that a person entered in mode Fixed, although it has an expression. */
interface FixedPrompt {
  readonly node: string;
  readonly text: string;
  readonly expression: string;
  /** Whether the expression has a value in this run. */
  readonly hasValue: boolean;
}

/** All texts in the parameters of a node. */
function textsIn(value: unknown): string[] {
  if (typeof value === 'string') return [value];
  return typeof value === 'object' && value !== null ? Object.values(value).flatMap(textsIn) : [];
}

/**
 * Refuses calls whose prompt has `{{ $json` because its field is in mode Fixed: the model would answer something, and the
 * task would succeed with a wrong result.
 *
 * Data may quote expressions, so the prompt alone decides nothing: the whole text of a fixed field of the calling node
 * must be in it. A system message may quote them, too, as that of an assistant for n8n. There only an expression that
 * has a value counts.
 *
 * @returns the callback that also checks its prompts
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
      const { type, content } = typeof prompt === 'string' ? { content: prompt } : fieldsOf(prompt);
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
  // In between may be a sub-node, such as an output parser.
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

/** HTTP 400 ends the task at once: another attempt would have the same prompt. */
function refusalOf(node: INode, { node: caller, expression }: FixedPrompt) {
  return nodeError(node, {
    message: `Switch the prompt of "${caller}" from Fixed to Expression: the model would get the text ${expression} instead of its value (HTTP 400)`,
    description: 'The model was not called. Hover over the prompt field and select Expression.',
  });
}
