import {
  currentTime,
  dayIn,
  endOfPeriod,
  type Fields,
  fieldsIn,
  findRule,
  firstIn,
  mask,
  MINUTE_MS,
  providerOfNode,
  refusalIn,
  type Rule,
  type RunError,
  SERVER_REPLY,
  stringIn,
  TaskData,
  truncate,
  urlIn,
} from '../../../src/internal';
import { factsOf } from './errors/facts';
import { fieldsOf, layersOf } from './errors/layers';
import { remedyFor } from './futileErrors';

const MAX_MESSAGE = 2000;
const MAX_STACK = 4000;
const MAX_CODE = 100;

/** All that decides how an error is retried. */
export type Diagnosis = Omit<RunError, 'name' | 'message' | 'stack' | 'node' | 'execution'>;

/** The property in which an error carries its `Diagnosis` from the node that threw it. n8n's copies of the error keep it. */
export const DIAGNOSIS = 'agentSwarmDiagnosis';

export interface ReadOptions {
  /** Unix time in ms, used when Retry-After is a date. */
  readonly now?: number;
  /** Whether the error comes from an LLM request. By default this is inferred from the error's node type. */
  readonly isModel?: boolean;
  /** Whether the workflow's author wrote the message. All of it then counts, but only for the rules without `ofService`. */
  readonly isAuthored?: boolean;
  /** Returns the task's data, which does not count where the error quotes it. */
  readonly data?: () => TaskData;
}

/**
 * Normalises an execution error to a `RunError`, and classifies it unless it has a `Diagnosis`. Accepts every shape that
 * n8n produces:
 * - an Error or a copy of its fields, whose `httpCode` is a status string or a code such as ECONNRESET
 * - an error from axios or a provider's SDK
 * - a plain object, in queue mode
 * - a string
 *
 * Only known fields are copied, to avoid leaking secrets: an error's `node` contains all parameters, and its `request`
 * contains the sent headers.
 *
 * @param also other objects that describe the same error, such as the error of the sub-node that caused it
 */
export function readRunError(
  error: unknown,
  also: readonly unknown[] = [],
  options: ReadOptions = {},
): RunError {
  const outer = [error, ...also].flatMap((each): Fields[] => {
    if (typeof each === 'string') return [{ message: each }];
    return typeof each === 'object' && each !== null ? [each as Fields] : [];
  });
  const layers = outer.flatMap(layersOf);
  const name = firstIn(outer, (layer) => stringIn(layer.name)) ?? 'Error';
  const stack = firstIn(outer, (layer) => stringIn(layer.stack));
  const known = firstIn(outer, (layer) => layer[DIAGNOSIS]);
  return {
    name,
    message: readMessage(layers),
    stack: stack && cut(stack, MAX_STACK),
    node: firstIn(outer, ({ node }) => stringIn(node) ?? stringIn(fieldsIn(node).name)),
    ...((known as Diagnosis | undefined) ?? diagnose(name, layers, options)),
  };
}

export function diagnosisOf(error: RunError): Diagnosis {
  const { name: _name, message: _message, stack: _stack, node: _node, ...diagnosis } = error;
  return diagnosis;
}

function diagnose(name: string, layers: readonly Fields[], options: ReadOptions): Diagnosis {
  const { now = currentTime(), isAuthored = false } = options;
  const data = isAuthored ? undefined : (options.data?.() ?? new TaskData());
  const { status, codes, texts, retryAfterMs } = factsOf(layers, { now, data });
  const nodes = layers.map(({ node }) => fieldsIn(node));
  const rule = findRule({
    status,
    codes: [...codes, `name:${name}`],
    texts,
    hasWait: retryAfterMs !== undefined,
    isModel: options.isModel ?? nodes.some(({ type }) => callsModel(stringIn(type))),
    isAuthored,
  });
  const condition = rule?.condition ?? 'ordinary';
  const isOfServer = status !== undefined || codes.some((code) => SERVER_REPLY.test(code));
  return {
    httpStatus: status,
    host: readHost(layers, texts),
    code: readCode(layers),
    condition,
    refusal: refusalIn(condition),
    credential: condition === 'unauthorized' ? firstIn(nodes, credentialOf) : undefined,
    retryAfterMs,
    dailyQuota: rule?.daily && dailyQuotaOf(rule.daily, retryAfterMs, now),
    remedy: isOfServer ? undefined : remedyFor(texts.join('\n')),
  };
}

/** A daily quota that has room again this soon is a rolling window, and works like any rate limit. */
const SHORT_WAIT_MS = 10 * MINUTE_MS;

function dailyQuotaOf(
  { timeZone }: NonNullable<Rule['daily']>,
  waitMs: number | undefined,
  now: number,
): RunError['dailyQuota'] {
  if (waitMs !== undefined && waitMs > SHORT_WAIT_MS) return { resetsAt: now + waitMs };
  // Gemini can ask for a wait of seconds even if the quota renews only at midnight.
  if (timeZone) return { resetsAt: endOfPeriod(dayIn(timeZone, now), timeZone) };
  return waitMs === undefined ? {} : undefined;
}

/** Returns the name of the credential with which a node logs in. A node can keep others that it no longer uses. */
function credentialOf({ credentials, parameters }: Fields): string | undefined {
  const { authentication, nodeCredentialType, genericAuthType } = fieldsIn(parameters);
  if (authentication === 'none') return undefined;
  const all = fieldsIn(credentials);
  const chosen = all[String(nodeCredentialType ?? genericAuthType)] ?? Object.values(all)[0];
  return stringIn(fieldsIn(chosen).name);
}

/** Replaces an error's stack with the ID of the execution that has the full error. */
export function keptOf({ stack: _stack, ...error }: RunError, execution: string): RunError {
  return { ...error, execution };
}

/** Masks secrets before truncating, because a truncated secret might not be recognised. */
const cut = (text: string, max: number) => (text.length <= max ? text : truncate(mask(text), max));

/** Whether the errors of a node type come from an LLM provider. */
const callsModel = (type = ''): boolean =>
  /langchain\.(?:lm|embeddings)/i.test(type) || providerOfNode(type) !== undefined;

function readMessage(layers: readonly Fields[]): string {
  const [message, ...others] = layers.flatMap((layer) => stringIn(layer.message) ?? []);
  if (message === undefined) return 'the execution failed';
  // A message this long leaves no room to append details from nested errors. Returning early also avoids the substring
  // searches below, which can take quadratic time.
  if (message.length >= MAX_MESSAGE) return cut(message, MAX_MESSAGE);
  const description = firstIn(layers, (layer) => stringIn(layer.description));
  const more = description ?? others.find((other) => !message.includes(other));
  const whole = more === undefined || message.includes(more) ? message : `${message} (${more})`;
  return cut(whole, MAX_MESSAGE);
}

/** Matches the host in Node's connection errors, such as "getaddrinfo ENOTFOUND gone.example". */
const HOST_IN_TEXT = /\b(?:getaddrinfo|connect) E[A-Z_]+ ([\w.:-]{1,260})/;

function readHost(layers: readonly Fields[], texts: readonly string[]): string | undefined {
  const requests = layers.flatMap(({ context, options, config }) => [
    fieldsOf(context)?.request,
    options,
    config,
  ]);
  const hostOf = (request: unknown) =>
    urlIn(stringIn(fieldsOf(request)?.uri ?? fieldsOf(request)?.url) ?? '')?.host;
  return firstIn(requests, hostOf) ?? firstIn(texts, (text) => HOST_IN_TEXT.exec(text)?.[1]);
}

/** Axios uses these codes for every 4xx and 5xx. */
const GENERIC_CODE = /^ERR_BAD_(REQUEST|RESPONSE)$/;

function readCode(layers: readonly Fields[]): string | undefined {
  const codes = layers.flatMap(({ code, httpCode }) => [stringIn(code), stringIn(httpCode)]);
  return codes
    .find((code) => code !== undefined && Number.isNaN(Number(code)) && !GENERIC_CODE.test(code))
    ?.slice(0, MAX_CODE);
}
