import type { Format } from 'ajv';
import { fullFormats } from 'ajv-formats/dist/formats';
import { z } from 'zod/v4';

type Formats = Readonly<Record<string, Format>>;

function matches(format: Format, text: string): boolean {
  if (format instanceof RegExp) return format.test(text);
  if (typeof format === 'function') return format(text);
  return matches((format as { validate: Format }).validate, text);
}

/** The international variant of a format, which allows other characters wherever it allows letters. */
const international = (format: Format) => (text: string) =>
  matches(format, text.replace(/[^\p{ASCII}\s]/gu, 'a'));

const withoutSeconds = z.iso.datetime({ offset: true, precision: -1 });

/** Also accepts URLs as browsers show them, such as `https://de.wikipedia.org/wiki/Köln`. */
const uri = (text: string) => URL.canParse(text) || matches(fullFormats.uri, text);

/** The formats that every node version checks. */
export const BASIC_FORMATS: Formats = {
  'date-time': (text: string) =>
    matches(fullFormats['date-time'], text) || withoutSeconds.safeParse(text).success,
  date: fullFormats.date,
  email: fullFormats.email,
  uri,
  uuid: fullFormats.uuid,
};

export const ALL_FORMATS: Formats = {
  ...fullFormats,
  ...BASIC_FORMATS,
  // Ajv's pattern for it backtracks exponentially, and rejects private addresses.
  url: (text: string) => /^(?:https?|ftp):\/\//i.test(text) && URL.canParse(text),
  // Ajv's pattern for it accepts any text with an empty line.
  byte: (text: string) => z.base64().safeParse(text.replace(/\r?\n/g, '')).success,
  'idn-email': international(fullFormats.email),
  'idn-hostname': international(fullFormats.hostname),
  iri: uri,
  'iri-reference': international(fullFormats['uri-reference']),
};
