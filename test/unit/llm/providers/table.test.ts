import { bundledList, listedProviderOf } from '../../../../src/llm/prices/priceList';
import {
  compatibleNameAt,
  nameOfRequest,
  providerAtHost,
} from '../../../../src/llm/providers/lookup';
import { PROVIDERS } from '../../../../src/llm/providers/table';

const HOSTS = PROVIDERS.flatMap((provider) =>
  (provider.hosts ?? []).map((host) => [host.replace('*', 'eu'), provider] as const),
);

test.each(HOSTS)(
  'the host %s has the prices of its provider, or none if the provider is marked as unpriced',
  (host, provider) => {
    const address = `https://${host}/v1`;
    const names = [provider.name, compatibleNameAt(address), nameOfRequest(address, undefined)];
    const listed = names.map((name) => listedProviderOf(bundledList, { provider: name, address }));
    expect(providerAtHost(host)).toBe(provider);
    expect(listed.map((one) => one?.id ?? false)).toEqual(names.map(() => provider.priceList));
  },
);

test('no name, credential type, node type or LangChain type belongs to two providers', () => {
  const all = PROVIDERS.flatMap((one) =>
    [one.name, one.credentials, one.meteredNodes, one.nodes, one.langChainTypes].flatMap(
      (names) => names ?? [],
    ),
  );
  expect(all).toEqual([...new Set(all)]);
});
