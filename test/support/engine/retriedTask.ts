import type { DeliveryItem } from '../../../src/base/domain/host';
import type { RunError } from '../../../src/base/domain/outcome';
import type { LiveToken } from '../../../src/base/domain/task';
import { withRedis, type WithRedis } from '../../../src/base/redis/client';
import { readToken } from '../../../src/base/redis/deliveryToken';
import type { ParsedResponses } from '../../../src/engine/metering/parsedResponses';
import { beginTaskRequest } from '../../../src/engine/metering/taskRequests';
import { type PromptMessage, textOfContent } from '../../../src/llm/providers/promptMessages';
import { nameRequest } from '../../../src/llm/responseCache/requestNames';
import type { PlainResponse, ResponseFacts } from '../../../src/llm/responseCache/storedResponses';
import { failure } from './failingRuns';
import { TestHost, useServers, type World } from './world';

export interface RetriedTask {
  /** Returns the trigger's output item for the task's current attempt. */
  item(): DeliveryItem;
  /** Makes an LLM request through the response cache. `respond` is called only on a cache miss. */
  request(
    messages: readonly PromptMessage[],
    respond: () => string,
    parsed?: ParsedResponses,
  ): Promise<string>;
  /** Fails the current attempt, and waits for the next. */
  retry(error?: Partial<RunError>): Promise<void>;
}

/** A mock response whose text starts with this prefix counts as a tool call. */
export const TOOL_CALL = 'call ';

function factsOf({ message }: PlainResponse): ResponseFacts {
  const text = textOfContent(message.content);
  const callsTools = text.startsWith(TOOL_CALL);
  const finalText = callsTools ? undefined : text;
  return { text, callsTools, finishReasons: [], isFaulty: false, finalText };
}

export interface RetriedTasks {
  readonly world: World;
  /** Completes the current task, and starts a new task with the given ID. */
  start(id: string): Promise<RetriedTask>;
}

/** Gives each test a consumer and a dedicated Redis server, started with the extra arguments `args`. */
export function retriedTasksForEachTest(args: string[] = []): RetriedTasks {
  const world: World = useServers({ ownRedis: { args } });
  const tasks = { world } as RetriedTasks;
  beforeEach(async () => {
    tasks.start = await consume(world);
  });
  return tasks;
}

async function consume(world: World): Promise<RetriedTasks['start']> {
  const host = new TestHost(() => undefined);
  await world.consume({ retry: { baseMs: 0, attempts: 20 } }, host);
  const inRedis: WithRedis = (act) => withRedis(world.redis, act);
  const item = () => host.runs.at(-1)?.items[0] as DeliveryItem;
  const task: RetriedTask = {
    item,
    async request(messages, respond, parsed) {
      const token = readToken(item().swarm.delivery) as LiveToken;
      const request = nameRequest({ token }, { model: 'm', settings: {}, messages });
      const open = await beginTaskRequest(inRedis, { token, request, factsOf });
      if (open.kind === 'stopped') throw new Error('the task was stopped');
      const text = open.reused?.text ?? respond();
      const response = { text, message: { content: text } };
      parsed?.add(open, factsOf(response));
      await open.complete(response, factsOf(response));
      return text;
    },
    async retry(error) {
      const count = host.runs.length;
      host.runs.at(-1)?.end(failure(error));
      await host.started(count + 1);
    },
  };
  return async (id) => {
    const count = host.runs.length;
    host.runs.at(-1)?.end({ kind: 'succeeded' });
    await world.plain.publish('work', { task_id: id, intent: 'ask' }, { messageId: id });
    await host.started(count + 1);
    return task;
  };
}
