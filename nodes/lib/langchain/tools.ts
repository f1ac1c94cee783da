import { fieldsIn } from '../../../src/internal';
import { wrapMethod } from '../n8nInternals/access/wrapMethod';

/**
 * Wraps the calls of the tools that a sub-node has supplied: one tool, or the toolkit of an MCP client. Only tools that
 * are built from a function are wrapped, as are those of n8n that can write.
 */
export function interceptTools(
  supplied: unknown,
  around: (tool: string, input: unknown, call: () => Promise<unknown>) => Promise<unknown>,
): void {
  for (const tool of [fieldsIn(supplied).tools ?? supplied].flat()) {
    if (typeof tool !== 'object' || tool === null) continue;
    const name = String(fieldsIn(tool).name);
    wrapMethod(tool, 'func', ([input], original) =>
      around(name, input, async () => await original()),
    );
  }
}
