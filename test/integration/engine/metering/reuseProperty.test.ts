import type { RunError } from '../../../../src/base/domain/outcome';
import type { PromptMessage } from '../../../../src/llm/providers/promptMessages';
import { seededChance } from '../../../support/llm/provider/chance';
import {
  type RetriedTask,
  retriedTasksForEachTest,
  TOOL_CALL,
} from '../../../support/engine/retriedTask';

/*
 * Property test for the LLM response cache. Each seed generates a random workflow:
 *
 * - Its items take their prompts from a small pool, so requests are often nearly identical.
 * - Some items have a chat memory, which adds the most recent messages to each request.
 * - Each attempt processes a random subset of the items, sometimes shuffled.
 *
 * Every new response is unique, so the test can trace a cached response back to its original request. Set
 * `AGENT_SWARM_REUSE_SEEDS=2000` to try more seeds.
 */

const SEEDS = Number(process.env.AGENT_SWARM_REUSE_SEEDS ?? 60);
const ATTEMPTS = 4;

const tasks = retriedTasksForEachTest();

interface Item {
  readonly texts: readonly unknown[];
  readonly chat: Remembered[] | undefined;
  readonly toolResult: (() => string) | undefined;
}

/**
 * A message in the chat memory. Messages are compared by `meaning`, which holds the role and content. Some prompts end
 * with the JSON of the trigger's output item. `meaning` omits that JSON, because it changes between attempts.
 */
interface Remembered {
  readonly message: PromptMessage;
  readonly meaning: string;
  /** The attempt that added the message, or 0 if the message did not come from this task. */
  readonly attempt: number;
}

/**
 * The content of a request. `own` holds the messages of the current turn. `visible` holds the recent chat history that
 * was sent with them.
 */
interface Seen {
  readonly own: readonly string[];
  readonly visible: readonly string[];
  /** The whole chat, including messages outside the memory window. */
  readonly chat: readonly string[];
  readonly withoutEarlierAttempts: readonly string[];
}

const meanings = (messages: readonly Remembered[]) => messages.map(({ meaning }) => meaning);

async function runWorkflow(seed: number, task: RetriedTask) {
  const chance = seededChance(seed);
  let draws = 0;
  const random = () => chance((draws += 1));
  const pick = <T>(...options: T[]) => options[Math.floor(random() * options.length)] as T;
  const some = <T>(max: number, make: () => T) =>
    Array.from({ length: Math.floor(random() * (max + 1)) }, make);
  const remembered = (role: string, content: unknown, attempt: number, suffix = '') => ({
    message: { role, content: typeof content === 'string' ? content + suffix : content },
    meaning: JSON.stringify([role, content]),
    attempt,
  });
  const text = () =>
    pick<unknown>(
      ...['Describe it.', 'Describe it.', 'Describe it.', 'I am Alice', 'I am Bob'],
      `Event at ${new Date(Date.now() + pick(-1000, 0, 50)).toISOString()}`,
      JSON.stringify({ swarm: { delivery: 'by air', attempt: pick(1, 2) } }),
      [{ type: 'image_url', image_url: { url: pick('scan', 'reference') } }],
    );
  const foreignTurn = () => [remembered('user', text(), 0), remembered('assistant', 'ok', 0)];
  const chats = [1, 2, 3].map(() => some(3, foreignTurn).flat());
  const window = pick(2, 5, 10, 100);
  const hasItem = random() < 0.5;
  const items = [0, ...some(4, () => 0)].map((): Item => ({
    texts: [text(), ...some(1, text)],
    chat: pick(undefined, ...chats),
    toolResult: pick(
      undefined,
      () => 'found',
      () => `report-${Date.now() + draws}.pdf`,
    ),
  }));

  const paidFor = new Map<string, Seen>();
  const reuses: { paid: Seen; served: Seen }[] = [];
  for (let attempt = 1; attempt <= ATTEMPTS; attempt += 1) {
    if (attempt > 1) await task.retry();
    if (random() < 0.2) pick(...chats).push(...foreignTurn());
    const suffix = hasItem ? JSON.stringify(task.item()) : '';
    const shuffles = random() < 0.5;
    const order = items
      .map((item, at) => ({ item, rank: shuffles ? random() : at }))
      .filter(() => random() < 0.8)
      .sort((a, b) => a.rank - b.rank);
    for (const { texts, chat = [], toolResult } of order.map(({ item }) => item)) {
      const own = texts.map((each) => remembered('user', each, attempt, suffix));
      const ask = async (prefix: string) => {
        const visible = chat.slice(-window);
        const seen = {
          ...{ own: meanings(own), visible: meanings(visible), chat: meanings(chat) },
          withoutEarlierAttempts: meanings(chat.filter((m) => [0, attempt].includes(m.attempt))),
        };
        const system = { role: 'system', content: `It is ${new Date().toISOString()}` };
        const messages = [system, ...[...visible, ...own].map(({ message }) => message)];
        const fresh = `${prefix}#${paidFor.size}`;
        const response = await task.request(messages, () => fresh);
        const paid = paidFor.get(response);
        if (paid) reuses.push({ paid, served: seen });
        else paidFor.set(response, seen);
        own.push(remembered('assistant', response, attempt));
        return response;
      };
      if ((await ask(toolResult ? TOOL_CALL : '')).startsWith(TOOL_CALL)) {
        own.push(remembered('tool', toolResult?.() ?? 'none', attempt));
        await ask('');
      }
      // Save this turn in the chat memory, but leave out `texts[1]`. That text represents an attachment, and n8n's
      // agent does not store attachments.
      chat.push(...own.slice(0, 1), ...own.slice(texts.length));
    }
  }
  return reuses;
}

test('for random prompts, attempts and item orders, a response is reused only for identical user content', async () => {
  const counts = { sameHistory: 0, withOwnTurns: 0 };
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    for (const { paid, served } of await runWorkflow(seed, await tasks.start(`seed-${seed}`))) {
      expect({ seed, own: served.own }).toEqual({ seed, own: paid.own });
      if (served.visible.join() === paid.visible.join()) {
        counts.sameHistory += 1;
        continue;
      }
      counts.withOwnTurns += 1;
      // `paid` is the original request, and `served` is the later request that reused its response. Look for two
      // errors:
      // - `leaked`: the original request included a message that is not in the later chat.
      // - `missed`: the later request includes a message that was not in the original chat. Messages added by the
      //   task's earlier attempts do not count.
      const leaked = paid.visible.filter((meaning) => !served.chat.includes(meaning));
      const missed = served.visible.filter(
        (meaning) =>
          served.withoutEarlierAttempts.includes(meaning) && !paid.chat.includes(meaning),
      );
      expect({ seed, leaked, missed }).toEqual({ seed, leaked: [], missed: [] });
    }
  }
  // Check that responses were in fact reused, because otherwise the property would hold trivially.
  expect(counts.sameHistory).toBeGreaterThan(SEEDS / 2);
  expect(counts.withOwnTurns).toBeGreaterThan(SEEDS / 2);
});

const FAILURES: readonly (Partial<RunError> & { isOutage?: true })[] = [
  ...[{ node: 'Parse' }, { node: 'Parse' }, { node: 'Parse' }, { node: 'Save' }, {}],
  { node: 'Parse', httpStatus: 503, isOutage: true },
  { node: 'Parse', httpStatus: 429, retryAfterMs: 1, isOutage: true },
];

test('for random failures, a response is evicted exactly if it was reused before a repeated failure without an outage', async () => {
  let evictions = 0;
  for (let seed = 1; seed <= SEEDS / 3; seed += 1) {
    const task = await tasks.start(`seed-${seed}`);
    const chance = seededChance(seed);
    let draws = 0;
    const random = () => chance((draws += 1));
    const cached = new Map<string, string>();
    let failedIn: string | undefined;
    for (let attempt = 1; attempt <= 8; attempt += 1) {
      // The first attempt always makes the request that is never repeated, so that the cache is never empty.
      const prompts = attempt === 1 ? ['once'] : ['a', 'b', 'c'].filter(() => random() < 0.7);
      const reused = prompts.filter((prompt) => cached.has(prompt));
      for (const content of prompts) {
        const fresh = `${content} of attempt ${attempt}`;
        if (!cached.has(content)) cached.set(content, fresh);
        const response = await task.request([{ role: 'user', content }], () => fresh);
        expect({ seed, response }).toEqual({ seed, response: cached.get(content) });
      }
      const { isOutage, ...error } = FAILURES[Math.floor(random() * FAILURES.length)] ?? {};
      if (!isOutage && error.node !== undefined && error.node === failedIn) {
        for (const prompt of reused) cached.delete(prompt);
        evictions += reused.length;
      }
      failedIn = error.node;
      await task.retry(error);
    }
  }
  expect(evictions).toBeGreaterThan(SEEDS / 6);
});
