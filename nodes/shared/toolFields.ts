import { type Property, shownIf } from './fields';

/** n8n's own mark for a field that the model fills in. */
const MARK = '/*n8n-auto-generated-fromAI-override*/';

/**
 * Lets the model fill in a field.
 *
 * @param key name of the field for the model
 * @param more `fallback` makes the field optional for the model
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

/** n8n uses one description for a node and for its tool, so a field with a `toolDefault` is listed once for each. */
export function withToolDefaults(fields: readonly Property[]): Property[] {
  return fields.flatMap(({ toolDefault, ...own }) => {
    if (toolDefault === undefined) return [own];
    return [
      shownIf({ '@tool': [false] }, own),
      shownIf({ '@tool': [true] }, { ...own, default: toolDefault }),
    ];
  });
}
