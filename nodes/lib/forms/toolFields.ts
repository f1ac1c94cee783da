import { type Property, shownIf } from './fields';

/** The marker by which n8n's editor recognises a field that the LLM fills in. */
const MARK = '/*n8n-auto-generated-fromAI-override*/';

/**
 * Builds a `$fromAI` expression, which lets the LLM fill in a field.
 *
 * @param key the parameter name that the LLM sees
 * @param more the parameter's type and fallback value. A parameter with a fallback is optional.
 */
export function fromAi(
  key: string,
  description: string,
  more: { readonly type?: 'number' | 'json'; readonly fallback?: string | number } = {},
): string {
  const { type = 'string', fallback } = more;
  const given = typeof fallback === 'string' ? `'${fallback}'` : fallback;
  const last = given === undefined ? '' : `, ${given}`;
  return `={{ ${MARK} $fromAI('${key}', \`${description}\`, '${type}'${last}) }}`;
}

/**
 * Lets a field have a different default when the node is used as an AI tool. n8n shares one field list between the node
 * and the tool. Each field with a `toolDefault` therefore becomes two fields, and only one of them is shown.
 */
export function withToolDefaults(fields: readonly Property[]): Property[] {
  return fields.flatMap(({ toolDefault, ...own }) => {
    if (toolDefault === undefined) return [own];
    return [
      shownIf({ '@tool': [false] }, own),
      shownIf({ '@tool': [true] }, { ...own, default: toolDefault }),
    ];
  });
}
