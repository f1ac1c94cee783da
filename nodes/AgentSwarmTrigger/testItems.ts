import type {
  IExecuteFunctions,
  IGetNodeParameterOptions,
  INodeExecutionData,
  ITriggerFunctions,
} from 'n8n-workflow';

import {
  missingQueueExplainer,
  previewJson,
  previewMessage,
  RejectedError,
  type UnmatchedPath,
  withRedis,
} from '../../src/internal';
import { toNodeItems } from '../executions/runHost';
import { brokerOf, redisOf } from '../shared/credentials';
import { describeLongSilence, describeUnmatched } from './conversationWarnings';
import { readConsumerSettings, readTestJson } from './settings';

/**
 * Returns the item for a manual test in the editor: either the Test JSON or the next message in the queue. If the queue
 * is empty, waits until a message arrives or the test is stopped. The published trigger is not affected, and outcomes
 * reported for the item are not recorded.
 *
 * @throws AgentSwarmError if the queue does not exist or its message cannot be parsed
 */
export async function readTestItems(context: IExecuteFunctions): Promise<INodeExecutionData[]> {
  // Trigger code calls `getNodeParameter` without an item index, but this context requires the index. Wrap the context
  // so that it always uses item 0.
  const form = Object.create(context, {
    getNodeParameter: {
      value: (name: string, otherwise?: object, options?: IGetNodeParameterOptions) =>
        context.getNodeParameter(name, 0, otherwise, options),
    },
  }) as ITriggerFunctions;
  const settings = readConsumerSettings(form);
  const hint = (message: string) =>
    context.addExecutionHints?.({ message, type: 'warning', location: 'outputPane' });
  const onUnmatched = (unmatched: UnmatchedPath) => hint(describeUnmatched(unmatched));
  const longSilence = settings.conversation && describeLongSilence(settings.conversation);
  if (longSilence) hint(longSilence);
  const json = readTestJson(form);
  if (json !== undefined) return toNodeItems([previewJson(json, settings, onUnmatched)]);
  const [broker, redis] = [await brokerOf(form), await redisOf(form)];
  const stopped = context.getExecutionCancelSignal() ?? new AbortController().signal;
  try {
    return toNodeItems([await previewMessage(broker, redis, settings, stopped, onUnmatched)]);
  } catch (error) {
    if (!(error instanceof RejectedError) || error.code !== 'not_found') throw error;
    const explain = missingQueueExplainer((operation) => withRedis(redis, operation), broker.vhost);
    const explained = await explain(error);
    if (explained !== error) throw explained;
    const problem = `Queue "${settings.topology.queue}" does not exist until the published trigger has started. To test without it, set Test Data to Custom JSON.`;
    throw new RejectedError(error.code, problem, error.hint, { cause: error });
  }
}
