import { type Fields, fieldsIn, textOfContent, type Turn } from '../../../src/internal';

/* Reads and intercepts a LangChain chat memory. A memory of another shape is left alone. */

interface Message {
  readonly content: unknown;
  readonly tool_calls?: readonly unknown[];
  _getType?(): string;
}

interface History {
  /** The store itself, if it is in this process, as that of Simple Memory is. */
  readonly messages?: Message[];
  getMessages(): Promise<Message[]>;
  addMessages?(messages: Message[]): Promise<void>;
}

export interface ChatMemory {
  readonly chatHistory: History;
  loadMemoryVariables(values: Fields): Promise<Fields>;
  saveContext(input: Fields, output: Fields): Promise<void>;
}

/** A turn, and the range of its messages in the memory. */
export interface StoredTurn extends Turn {
  readonly start: number;
  readonly messages: readonly Message[];
}

/** A turn that an agent saves. It has `messages` if it includes tool calls. */
export type NewTurn = Turn & Partial<StoredTurn>;

export function isChatMemory(supplied: unknown): supplied is ChatMemory {
  const { loadMemoryVariables, saveContext, chatHistory } = fieldsIn(supplied);
  return [loadMemoryVariables, saveContext, fieldsIn(chatHistory).getMessages].every(
    (one) => typeof one === 'function',
  );
}

function turnsIn(all: readonly Message[]): StoredTurn[] {
  const turns: StoredTurn[] = [];
  let start = -1;
  for (const [at, message] of all.entries()) {
    const type = message._getType?.();
    if (type === 'human') start = at;
    if (type !== 'ai' || message.tool_calls?.length || start < 0) continue;
    const [question, reply] = [textOfContent(all[start]?.content), textOfContent(message.content)];
    turns.push({ question, reply, start, messages: all.slice(start, at + 1) });
    start = -1;
  }
  return turns;
}

export const readTurns = async ({ chatHistory }: ChatMemory): Promise<StoredTurn[]> =>
  turnsIn(await chatHistory.getMessages());

/**
 * Replaces a turn if the memory is in this process, and returns whether it did. A database would have to be cleared and
 * filled again, which could lose the whole chat.
 */
export function replaceTurn(
  { chatHistory: { messages: all } }: ChatMemory,
  old: StoredTurn,
  turn: NewTurn,
): boolean {
  const [question, reply] = [old.messages[0], old.messages.at(-1)];
  if (!question || !reply || all?.[old.start] !== question) return false;
  const messages = turn.messages ?? [
    question,
    Reflect.construct(reply.constructor, [turn.reply]) as Message,
  ];
  all.splice(old.start, old.messages.length, ...messages);
  return true;
}

export interface MemoryRules {
  /** Returns the turns that the agent must not see. */
  hidden(): Promise<readonly StoredTurn[]>;
  /** Called before a turn is saved. Returns whether to save it. */
  admits(turn: NewTurn): Promise<boolean>;
}

/** Returns a view of `memory`, which itself can be shared between executions. */
export function withRules(memory: ChatMemory, rules: MemoryRules): ChatMemory {
  const history = memory.chatHistory;
  const addMessages = async (messages: Message[]) => {
    const [turn] = turnsIn(messages);
    if (turn?.messages.length !== messages.length || (await rules.admits(turn)))
      await history.addMessages?.(messages);
  };
  return viewOf(memory, {
    chatHistory: history.addMessages ? viewOf(history, { addMessages }) : history,
    async saveContext(input, output) {
      const [question, reply] = [input.input, output.output];
      const isText = typeof question === 'string' && typeof reply === 'string';
      if (!isText || (await rules.admits({ question, reply })))
        await memory.saveContext(input, output);
    },
    async loadMemoryVariables(values) {
      // n8n logs this call, and binds it to the memory itself.
      const loaded = await memory.loadMemoryVariables(values);
      const hidden = await rules.hidden();
      const { loadMemoryVariables } = Object.getPrototypeOf(memory) as Partial<ChatMemory>;
      if (hidden.length === 0 || !loadMemoryVariables) return loaded;
      const isShown = (_message: Message, at: number) =>
        !hidden.some(({ start, messages }) => at >= start && at < start + messages.length);
      const getMessages = async () => (await history.getMessages()).filter(isShown);
      // Load again instead of filtering the result, so that older turns move back into the memory's window.
      const view = viewOf(memory, { chatHistory: viewOf(history, { getMessages }) });
      return await loadMemoryVariables.call(view, values).catch(() => loaded);
    },
  });
}

/** Binds the target's methods to the target, because its private fields cannot be read through a proxy. */
const viewOf = <T extends object>(target: T, own: Partial<T>): T =>
  new Proxy(target, {
    get(_target, name): unknown {
      const value: unknown = Reflect.get(Object.hasOwn(own, name) ? own : target, name);
      return typeof value === 'function' && name !== 'constructor' ? value.bind(target) : value;
    },
  });
