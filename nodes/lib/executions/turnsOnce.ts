import type { INodeType, ISupplyDataFunctions, SupplyData } from 'n8n-workflow';

import { type LiveToken, SavedTurns, type WithRedis } from '../../../src/internal';
import {
  type ChatMemory,
  isChatMemory,
  readTurns,
  replaceTurn,
  withRules,
} from '../langchain/chatMemory';
import { graphOf } from '../n8nInternals/runData/nodeRuns';
import { replaceNodeTypes } from '../n8nInternals/runningExecution/nodeTypes';

/**
 * Keeps a retry out of the chat memories of an execution that has one task. An agent that runs again does not see the
 * turn that it saved in an earlier attempt, which it could read as a second order, and does not save that turn again.
 */
export function saveTurnsOnce(
  context: object,
  withRedis: WithRedis,
  [token, ...others]: readonly LiveToken[],
): void {
  const { nodes, connections } = graphOf(context);
  const types = nodes.flatMap(({ name, type }) => (connections[name]?.ai_memory ? type : []));
  if (!token || others.length > 0 || types.length === 0) return;
  replaceNodeTypes(context, (type, name) => {
    const { supplyData: supply } = type;
    if (!supply || !types.includes(name)) return type;
    const supplyData = async function (
      this: ISupplyDataFunctions,
      item: number,
    ): Promise<SupplyData> {
      const supplied = await supply.call(this, item);
      if (!isChatMemory(supplied.response)) return supplied;
      const saved = new SavedTurns(withRedis, token, sessionOf(this, item));
      return { ...supplied, response: onceIn(supplied.response, saved) };
    };
    return Object.assign(Object.create(type) as INodeType, { supplyData });
  });
}

function sessionOf(context: ISupplyDataFunctions, item: number): string {
  try {
    return JSON.stringify(context.getNodeParameter('sessionKey', item, ''));
  } catch {
    return '';
  }
}

function onceIn(memory: ChatMemory, saved: SavedTurns): ChatMemory {
  return withRules(memory, {
    hidden: () => saved.earlier(() => readTurns(memory)),
    async admits(turn) {
      const turns = await readTurns(memory);
      const earlier = await saved.earlier(() => Promise.resolve(turns));
      const asked = earlier.filter((one) => saved.isSameQuestion(one, turn));
      const repeated =
        asked.find(({ reply }) => reply === turn.reply) ??
        asked.find((one) => replaceTurn(memory, one, turn));
      await saved.note(turn, repeated ?? turns.length);
      return !repeated;
    },
  });
}
