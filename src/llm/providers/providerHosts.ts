import { isHostIn, providerOfCredential } from './lookup';
import { PROVIDERS } from './table';

/* An HTTP request is metered if it goes to an AI provider's host or uses its credential type. */

/** @param hostname without a port, as in `URL.hostname` */
export const isProviderHost = (hostname: string): boolean =>
  PROVIDERS.some(({ hosts }) => isHostIn(hosts, hostname));

export const isProviderCredential = (type: string): boolean =>
  providerOfCredential(type) !== undefined;
