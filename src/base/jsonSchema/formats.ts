import type { Format } from 'ajv';
import { fullFormats } from 'ajv-formats/dist/formats';
import { z } from 'zod/v4';

import { isTimestamp } from '../core/validation';
import { urlIn } from '../core/values/urls';

type Formats = Readonly<Record<string, Format>>;

function matches(format: Format, text: string): boolean {
  if (format instanceof RegExp) return format.test(text);
  if (typeof format === 'function') return format(text);
  return matches((format as { validate: Format }).validate, text);
}

/**
 * Derives the internationalised variant of a format, which accepts non-ASCII characters wherever letters are allowed.
 */
const international = (format: Format) => (text: string) =>
  matches(format, text.replace(/[^\p{ASCII}\s]/gu, 'a'));

/** Checks the `uri` format, also accepting unencoded URLs such as `https://de.wikipedia.org/wiki/Köln`. */
const uri = (text: string) => urlIn(text) !== undefined || matches(fullFormats.uri, text);

/** The formats that are always checked, whatever the node version. Other formats require `ASSERT_FORMATS`. */
export const BASIC_FORMATS: Formats = {
  'date-time': (text: string) => matches(fullFormats['date-time'], text) || isTimestamp(text),
  date: fullFormats.date,
  email: fullFormats.email,
  uri,
  uuid: fullFormats.uuid,
};

export const ALL_FORMATS: Formats = {
  ...fullFormats,
  ...BASIC_FORMATS,
  // Ajv's `url` pattern backtracks exponentially, and rejects private IP addresses.
  url: (text: string) => /^(?:https?|ftp):\/\//i.test(text) && urlIn(text) !== undefined,
  // `byte` means Base64. Ajv's own check is too lax: it accepts any string that contains an empty line.
  byte: (text: string) => z.base64().safeParse(text.replace(/\r?\n/g, '')).success,
  'idn-email': international(fullFormats.email),
  'idn-hostname': international(fullFormats.hostname),
  iri: uri,
  'iri-reference': international(fullFormats['uri-reference']),
};
