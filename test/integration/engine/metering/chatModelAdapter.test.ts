import type { ISupplyDataFunctions } from 'n8n-workflow';

import type { BlockingCallback } from '../../../../nodes/lib/langchain/types';
import { forgetMissing } from '../../../../nodes/lib/n8nInternals/access/report';
import { chatModelAdapter, takeOver } from '../../../../nodes/lib/metering/chatModels/adapter';
import { ExecutionMeter } from '../../../../nodes/lib/metering/executionMeter';
import type { DeliveryItem } from '../../../../src/base/domain/host';
import { reportUsageIn } from '../../../../src/base/domain/usage';
import { Keys } from '../../../../src/base/redis/keys';
import { liveToken } from '../../../support/engine/groups';
import { suppliedByNode } from '../../../support/nodes/modelNode';
import { TestHost, useServers } from '../../../support/engine/world';

const world = useServers();
afterEach(forgetMissing);

const LIMITER = 'n8n-nodes-agent-swarm.rateLimitedChatModel';

/** A minimal mock of a LangChain chat model. The tests invoke its callbacks directly. */
class Model {
  callbacks: BlockingCallback[] = [];
  static _convertInputToPromptValue = () => undefined;
  _generate = () => undefined;
}

async function startTask() {
  const { host } = await world.consume({}, new TestHost(() => undefined));
  await world.plain.publish('work', { task_id: 'a', intent: 'b' });
  await host.started(1);
  const item = host.runs[0]?.items[0] as DeliveryItem;
  const { queueId, key } = liveToken(item);
  const keys = new Keys(world.redis.prefix);
  const tasks = [{ delivery: item.swarm.delivery, budget: { ifUsedUp: 'dead_letter' as const } }];
  const plan = { trigger: 'Trigger', timeZone: 'UTC', maxMs: 30_000, reusesResponses: true };
  const meter = new ExecutionMeter({ ...plan, tasks, prices: [] }, world.redis);
  let requests = 0;
  return {
    async supply(model: object, { parent = 'agent', type = 'model', typeVersion = 1 } = {}) {
      const context = {
        parentNode: { name: 'Parent', type: parent, parameters: {} },
        getNode: () => ({ id: 'm', name: 'Model', type, typeVersion }),
        getWorkflow: () => ({ id: 'w' }),
        getMode: () => 'trigger',
        getExecutionId: () => '1',
        getInputData: () => [{ json: item }],
      } as unknown as ISupplyDataFunctions;
      return await chatModelAdapter.supplied?.(meter, context, { response: model });
    },
    async request({ callbacks }: Model, settings = {}) {
      const id = `request ${(requests += 1)}`;
      const params = { invocation_params: { model: 'm', ...settings } };
      const message = { content: 'Hello', toDict: () => ({ data: { content: 'Hello' } }) };
      for (const callback of callbacks) {
        await callback.handleChatModelStart({}, [[{ content: id }]], id, undefined, params);
        await callback.handleLLMEnd({ generations: [[{ text: 'Hello', message }]] }, id);
      }
    },
    calls: async () => reportUsageIn(await world.keys.hash(keys.task(queueId, key)))?.calls ?? 0,
    hasResponses: async () => (await world.keys.client.exists(keys.answers(queueId, key))) === 1,
  };
}

test('the trigger meters the requests of a chat model, unless a Rate-Limited Chat Model node already meters them', async () => {
  const task = await startTask();
  const [below, selected, plain] = [new Model(), new Model(), new Model()];
  await task.supply(below, { parent: LIMITER });
  await task.supply(selected, { parent: 'modelSelector' });
  takeOver(selected);
  await task.supply(plain);
  for (const model of [below, selected, plain]) await task.request(model);
  expect(await task.calls()).toBe(1);
});

test('a chat model is passed through unchanged if its callbacks property has an unknown shape', async () => {
  const task = await startTask();
  const model = { callbacks: { handlers: [] } };
  expect(await task.supply(model)).toEqual({ response: { callbacks: { handlers: [] } } });
});

test('in any node version, a response is not cached if web search is enabled or the node of its model is unknown', async () => {
  const task = await startTask();
  const isStored = async (model: Model, node: object, tools = [{ type: 'web_search' }]) => {
    await task.supply(model, node);
    await task.request(model, { tools });
    return await task.hasResponses();
  };
  const known = () => suppliedByNode(new Model());
  expect(await isStored(await known(), {})).toBe(false);
  expect(await isStored(await known(), { type: LIMITER, typeVersion: 2.1 })).toBe(false);
  expect(await isStored(new Model(), {}, [])).toBe(false);
  expect(await isStored(await known(), {}, [])).toBe(true);
});
