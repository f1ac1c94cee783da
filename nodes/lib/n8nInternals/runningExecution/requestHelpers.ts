import { Readable } from 'node:stream';

import type { IExecuteFunctions, ISupplyDataFunctions } from 'n8n-workflow';

import { type Fields, fieldsIn, urlIn } from '../../../../src/internal';
import { wrapMethod } from '../access/wrapMethod';

/*
 * Intercepts a node's HTTP requests by wrapping n8n's request helpers. n8n creates new helpers for each node run, and
 * nodes look up a helper on every call, so the wrappers affect only that run. n8n's pagination and OAuth code call the
 * same helpers.
 */

type Context = IExecuteFunctions | ISupplyDataFunctions;

/** An intercepted call to an n8n request helper, before the request is sent. */
export interface HelperCall {
  /** The request options, in the format of n8n's `request` or `httpRequest` helper. Must not be modified. */
  readonly options: Fields;
  readonly credentialType: string | undefined;
  /** The index of the input item that the request is for, if known. */
  readonly itemIndex: number | undefined;
  /**
   * Returns the credential that the helper will add to the request: empty if it adds none, and undefined if it cannot
   * be read. n8n reports that error when it sends the request.
   */
  readCredential(): Promise<Fields | undefined>;
  /** Calls n8n's helper with the node's arguments. */
  send(): Promise<unknown>;
}

/** The request helpers, and whether each takes a credential type as its first argument. */
const HELPERS = {
  request: false,
  httpRequest: false,
  requestWithAuthentication: true,
  httpRequestWithAuthentication: true,
  requestOAuth1: true,
  requestOAuth2: true,
};

interface Interceptor {
  readonly intercept: (call: HelperCall) => Promise<unknown>;
  readonly isOutermost: boolean;
}

/** The interceptors of each node run, innermost first. Undefined if some of its helpers could not be wrapped. */
const chains = new WeakMap<object, Interceptor[] | undefined>();

/**
 * Calls `intercept` for every HTTP request that the running node makes through n8n's request helpers. A request reaches
 * the latest interceptor first, unless another one `isOutermost`. Returns false if some helpers could not be wrapped.
 */
export function interceptRequests(
  context: Context,
  intercept: Interceptor['intercept'],
  { isOutermost = false } = {},
): boolean {
  // Do not modify helpers that are inherited from a prototype, because other runs could share them.
  if (!Object.hasOwn(context, 'helpers')) return false;
  if (!chains.has(context.helpers)) {
    const chain: Interceptor[] = [];
    chains.set(context.helpers, wrapHelpers(context, chain) ? chain : undefined);
  }
  const chain = chains.get(context.helpers);
  chain?.push({ intercept, isOutermost });
  chain?.sort((one, other) => Number(one.isOutermost) - Number(other.isOutermost));
  return chain !== undefined;
}

/** Describes each request once, when the node makes it. After an interceptor has waited, the node may be at a later item. */
function wrapHelpers(context: Context, chain: readonly Interceptor[]): boolean {
  const { helpers } = context;
  const credentials = new Map<string, Promise<unknown>>();
  const keyOf = (type: unknown, index: unknown) => JSON.stringify([type, index ?? 0]);
  let highestIndex: number | undefined;
  let paginates = false;

  // Nodes process items in order, so the highest item index passed to `getNodeParameter` identifies the current item.
  // The most recent index would not, because nodes always read some parameters at index 0.
  wrapMethod(context, 'getNodeParameter', ([, index], original) => {
    if (typeof index === 'number') highestIndex = Math.max(index, highestIndex ?? 0);
    return original();
  });
  // Keep the credentials that the node reads, because reading them again would query n8n's database. Their fields may
  // be expressions, so keep them per item.
  wrapMethod(context, 'getCredentials', ([type, index], original) => {
    const reading = original() as Promise<unknown>;
    credentials.set(keyOf(type, index), reading);
    return reading;
  });
  const read = async (type: unknown, index: unknown) => {
    try {
      const known = credentials.get(keyOf(type, index));
      return fieldsIn(await (known ?? context.getCredentials(String(type), index as number)));
    } catch {
      return undefined;
    }
  };
  // With pagination the requests of several items interleave, so the current item is unknown.
  wrapMethod(helpers, 'requestWithAuthenticationPaginated', (_given, original) => {
    paginates = true;
    return original();
  });
  return Object.entries(HELPERS).every(([name, hasCredential]) =>
    wrapMethod(helpers, name, (given, original) => {
      const [first, second] = hasCredential ? given.slice(1) : given;
      const call: Omit<HelperCall, 'send'> = {
        options: typeof first === 'string' ? { uri: first, ...fieldsIn(second) } : fieldsIn(first),
        credentialType: hasCredential ? String(given[0]) : undefined,
        itemIndex: paginates ? undefined : highestIndex,
        // Only `requestWithAuthentication` takes an item index. The other helpers read the credential for item 0.
        readCredential: async () => (hasCredential ? await read(given[0], given[3]) : {}),
      };
      const wrap =
        (send: HelperCall['send'], { intercept }: Interceptor) =>
        () =>
          intercept({ ...call, send });
      return chain.reduce(wrap, original as HelperCall['send'])();
    }),
  );
}

/** Calls `intercept` once for all the pages that HTTP Request fetches for an item. `send` returns their full responses. */
export function interceptPagination(
  context: Context,
  intercept: (call: Omit<HelperCall, 'credentialType' | 'readCredential'>) => Promise<unknown>,
): void {
  wrapMethod(context.helpers, 'requestWithAuthenticationPaginated', ([options, index], send) =>
    intercept({
      options: fieldsIn(options),
      itemIndex: index as number,
      send: send as HelperCall['send'],
    }),
  );
}

/** Calls `ended` after each call of a tool that records its own runs with `addOutputData`. */
export function afterToolCall(context: ISupplyDataFunctions, ended: () => void): void {
  wrapMethod(context, 'addOutputData', (_given, original) => {
    ended();
    return original();
  });
}

/**
 * Resolves the URL in a helper's request options. Returns undefined for an invalid URL, which the helper itself will
 * reject.
 */
export function urlOf({ uri, url, baseURL }: Fields): URL | undefined {
  const target = (url ?? uri) as string | URL | undefined;
  const isRelative = typeof baseURL === 'string' && !urlIn(String(target));
  const whole = isRelative
    ? `${baseURL.replace(/\/$/, '')}${String(target ?? '')}`
    : String(target);
  return urlIn(whole);
}

export const isStream = (value: unknown): boolean => typeof fieldsIn(value).pipe === 'function';

/**
 * Returns the `model` field of a multipart body. The `form-data` package stores each field's header directly before its
 * value.
 */
export function modelInForm({ _streams: parts }: Fields): unknown {
  if (!Array.isArray(parts)) return undefined;
  const at = parts.findIndex((part) => typeof part === 'string' && part.includes(' name="model"'));
  return at < 0 ? undefined : parts[at + 1];
}

/**
 * Returns whether a request can be resent. A body that contains a stream can be sent only once. A `form-data` body
 * counts as a stream.
 */
export function canSendAgain({ body, formData }: Fields): boolean {
  const files = Object.values(fieldsIn(formData)).flat();
  return ![body, formData, ...files, ...files.map((file) => fieldsIn(file).value)].some(isStream);
}

/** Whether the helper returns `{ body, headers, statusCode }` instead of the body. */
export const wantsFullResponse = (options: Fields): boolean =>
  Boolean(options.resolveWithFullResponse ?? options.returnFullResponse);

/** Formats a JSON body the way n8n's request helper would return it for these options. */
export function helperResult(options: Fields, json: object): unknown {
  const body = bodyAsAsked(options, JSON.stringify(json));
  if (!wantsFullResponse(options)) return body;
  const headers = { 'content-type': 'application/json' };
  return { body, headers, statusCode: 200, statusMessage: 'OK' };
}

function bodyAsAsked(options: Fields, text: string): unknown {
  const { useStream, encoding, json, uri } = options;
  if (useStream || encoding === 'stream') {
    return Readable.from([Buffer.from(text)], { objectMode: false });
  }
  if (encoding === null || encoding === 'arraybuffer') return Buffer.from(text);
  // Only the older helpers, which take `uri`, leave JSON unparsed by default.
  return encoding === 'text' || (uri !== undefined && !json) ? text : JSON.parse(text);
}
