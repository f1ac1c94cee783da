import { type CallNames, type LiveToken, sha256 } from '../../src';
import { fieldsOf, type Message, type StartParams } from '../internals/langchain';

/** How far the clocks of hosts may differ, ms. */
const CLOCKS_MS = 60_000;
/**
 * Runs whose calls are counted, the latest last. n8n does not tell when one ends, so old ones are dropped. With 20 calls
 * each they take 7 MB.
 */
const MAX_RUNS = 1000;
const runs = new Map<string, Map<string, number>>();

/**
 * Names a call by what the model is asked, and by how often the run has asked it: the second same question gets the
 * second answer.
 *
 * @param now ms since 1970
 * @returns undefined for a prompt that is no JSON
 */
export function nameCall(
  token: LiveToken,
  model: string,
  messages: readonly Message[],
  params: StartParams | undefined,
  now = Date.now(),
): CallNames | undefined {
  try {
    // These may name the execution. All others shape the answer: tools, its format, its maximum length.
    const { metadata: _names, user: _name, ...settings } = fieldsOf(params?.invocation_params);
    const about = JSON.stringify([token.fingerprint, model, settings]);
    const prompts = {
      exact: JSON.stringify(messages.map(partsOf)),
      similar: `~${similarPrompt(messages, token.since ?? now, now)}`,
    };
    const name = (prompt: string) => {
      const hash = sha256(about + prompt).slice(0, 32);
      return `${hash}:${countOf(token, hash)}`;
    };
    return { exact: name(prompts.exact), similar: name(prompts.similar) };
  } catch {
    return undefined;
  }
}

function countOf({ queueId, key, fence }: LiveToken, hash: string): number {
  const run = `${queueId}\n${key}\n${fence}`;
  const counts = runs.get(run) ?? new Map<string, number>();
  const count = (counts.get(hash) ?? 0) + 1;
  counts.set(hash, count);
  runs.delete(run);
  runs.set(run, counts);
  const [oldest] = runs.keys();
  if (runs.size > MAX_RUNS && oldest !== undefined) runs.delete(oldest);
  return count;
}

function partsOf(message: Message): unknown[] {
  const { type, content, tool_calls, tool_call_id, name } = fieldsOf(message);
  return [type, content, tool_calls, tool_call_id, name];
}

/**
 * The prompt without what differs between attempts of a task: what a memory has kept, the time, and what the trigger
 * tells about the attempt.
 *
 * @param since when the first attempt began, ms since 1970
 */
export function similarPrompt(messages: readonly Message[], since: number, now: number): string {
  const types = messages.map((message) => fieldsOf(message).type);
  const question = types.lastIndexOf('human');
  const kept = messages.filter((_message, at) => types[at] === 'system' || at >= question);
  return JSON.stringify(kept.map(partsOf), (_name, value: unknown) =>
    typeof value === 'string' ? withoutTimes(withoutSwarm(value), since, now) : value,
  );
}

/** As `$now`, `$now.toMillis()` and most formats write it: a date with a time, or ms since 1970. */
const TIME =
  /\b\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?: ?(?:Z|[+-]\d\d:?\d\d))?|\b\d{13}\b/g;

function withoutTimes(text: string, since: number, now: number): string {
  return text.replace(TIME, (time) => {
    const at = /^\d+$/.test(time) ? Number(time) : Date.parse(time);
    return at >= since - CLOCKS_MS && at <= now + CLOCKS_MS ? '' : time;
  });
}

/** Items as JSON, also inside of other JSON, have the delivery and the number of the attempt in `swarm`. */
const SWARM = /\\*"swarm\\*":\s*\{/g;

function withoutSwarm(text: string): string {
  let kept = '';
  let from = 0;
  for (const { index, 0: begin } of text.matchAll(SWARM)) {
    const end = index < from ? -1 : endOfObject(text, index + begin.length);
    if (end < 0) continue;
    kept += text.slice(from, index);
    from = end;
  }
  return kept + text.slice(from);
}

/** @param at behind its first brace. @returns -1 when it has no end */
function endOfObject(text: string, at: number): number {
  let open = 1;
  for (let next = at; next < text.length; next += 1) {
    if (text[next] === '{') open += 1;
    else if (text[next] === '}') open -= 1;
    if (open === 0) return next + 1;
  }
  return -1;
}
