import { ALL_FORMATS } from '../../../../src/base/jsonSchema/formats';
import { readManagementUrl } from '../../../../src/base/rabbitmq/managementApi';
import { parseUrl } from '../../../../src/engine/callbacks/allowlist';
import { hostOf } from '../../../../src/llm/providers/lookup';
import { gatewayAt } from '../../../../src/llm/rateLimiter/gateways';

const [WRITTEN, HOST] = ['https://bücher.example', 'xn--bcher-kva.example'];
const hasFormat = (name: string) => (ALL_FORMATS[name] as (text: string) => boolean)(WRITTEN);

test.each<[string, () => unknown, unknown]>([
  ['a callback URL', () => parseUrl(WRITTEN)?.host, HOST],
  ['the schema format uri', () => hasFormat('uri'), true],
  ['the schema format url', () => hasFormat('url'), true],
  ["a provider's address", () => hostOf(WRITTEN), HOST],
  ["a gateway's address", () => gatewayAt(WRITTEN), HOST],
  ['the management URL', () => readManagementUrl('URL', WRITTEN), `https://${HOST}`],
])(
  '%s accepts a host with an umlaut even after V8 has optimised the code',
  (_what, read, expected) => {
    expect([...new Set(Array.from({ length: 50_000 }, read))]).toEqual([expected]);
  },
);
