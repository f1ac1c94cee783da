import { CALL, CONSTRUCT, getStaticValue, ReferenceTracker } from '@eslint-community/eslint-utils';

import { findSlowInput } from './slowInput.mjs';

/**
 * ESLint rule that rejects regular expressions with super-linear running time. It complements eslint-plugin-regexp,
 * which skips patterns built at run time and detects only repetitions of a single character: that plugin accepts
 * `/a.*b/`, which takes quadratic time on "aaa…". The libraries recheck 4.5 (eslint-plugin-redos) and redos-detector 6.1
 * cannot replace it: both accept `/a(?!.*z)/` and `/a(?:.*z)?/g`, and reject `/begin.{0,255}end/`.
 */
export const linearRegExp = {
  meta: {
    type: 'problem',
    schema: [],
    messages: {
      slow: 'This pattern takes super-linear time on {{prefix}} + {{pump}}.repeat(n) + {{suffix}}. Anchor it, bound the repetition, or use string methods.',
      dynamic:
        'This pattern cannot be checked for super-linear time. Build it from constants of this file, use string methods, or run it with RE2.',
    },
  },
  create(context) {
    const { sourceCode } = context;
    const valueOf = (node) => getStaticValue(node, sourceCode.getScope(node))?.value;

    function check(node, pattern) {
      const input = findSlowInput(pattern);
      if (!input) return;
      const quoted = Object.entries(input).map(([part, text]) => [part, JSON.stringify(text)]);
      context.report({ node, messageId: 'slow', data: Object.fromEntries(quoted) });
    }

    function checkArguments(node) {
      const values = node.arguments.map(valueOf);
      if (values.includes(undefined)) context.report({ node, messageId: 'dynamic' });
      else check(node, new RegExp(...values));
    }

    function isRegExp(node) {
      const { program, getTypeAtLocation } = sourceCode.parserServices;
      if (valueOf(node) instanceof RegExp) return true;
      if (node.callee?.name === 'RegExp') return true;
      return Boolean(program) && getTypeAtLocation(node).getSymbol()?.name === 'RegExp';
    }

    return {
      'Literal[regex]': (node) => check(node, node.value),
      Program(program) {
        const calls = new ReferenceTracker(sourceCode.getScope(program)).iterateGlobalReferences({
          RegExp: { [CALL]: true, [CONSTRUCT]: true },
        });
        for (const { node } of calls) checkArguments(node);
      },
      // `split` finds all matches, even without the flag `g`.
      'CallExpression[callee.property.name="split"][arguments.length>0]'(node) {
        const separator = valueOf(node.arguments[0]);
        if (!(separator instanceof RegExp) || findSlowInput(separator)) return;
        if (!separator.global) check(node, new RegExp(separator, `${separator.flags}g`));
      },
      // These methods compile a string argument to a pattern.
      'CallExpression[callee.property.name=/^(match|matchAll|search)$/][arguments.length=1]'(node) {
        if (!isRegExp(node.arguments[0])) checkArguments(node);
      },
    };
  },
};
