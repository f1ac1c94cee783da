import type { Child, FC } from 'hono/jsx';

import { counted } from '../../../base/core/format';
import { Card } from './cards';

/** Maximum length of syntax-highlighted JSON, in characters. The markup makes the text several times larger. */
const MAX_HIGHLIGHTED = 20_000;

/** Captures the indentation and the key at the start of a line of pretty-printed JSON. */
const KEY = /^( *)("(?:[^"\\]|\\.)*"): /;
const LITERAL = /^ *(?:-?\d|true|false|null)/;

function highlight(line: string): Child {
  const [head = '', indent, key] = KEY.exec(line) ?? [];
  const value = line.slice(head.length);
  return (
    <>
      {key && (
        <>
          {indent}
          <span class="key">{key}</span>:{' '}
        </>
      )}
      {LITERAL.test(value) ? <span class="value">{value}</span> : value}
      {'\n'}
    </>
  );
}

interface CodeProps {
  readonly title: string;
  /**
   * The value to show as JSON. A string is shown verbatim, so that raw JSON with large integers keeps its precision.
   */
  readonly value: unknown;
  /** The original size in bytes, if `value` was truncated. */
  readonly bytes?: number | undefined;
  readonly note?: Child;
  readonly footer?: Child;
}

export const CodeCard: FC<CodeProps> = ({ title, value, bytes, note, footer }) => {
  const isText = typeof value === 'string';
  const text = isText ? value : JSON.stringify(value, null, 2);
  const aside = (
    <>
      <small>
        {counted(bytes ?? Buffer.byteLength(isText ? value : JSON.stringify(value)), 'byte')}
      </small>
      <span class="note end">{note}</span>
      <button class="button small" data-copy data-scripted hidden>
        Copy
      </button>
    </>
  );
  const isHighlighted = /^[[{]/.test(text) && text.length <= MAX_HIGHLIGHTED;
  return (
    <Card title={title} aside={aside} footer={footer}>
      <pre tabindex={0}>{isHighlighted ? text.split('\n').map(highlight) : text}</pre>
    </Card>
  );
};
