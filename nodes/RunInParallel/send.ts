import type { INodeExecutionData } from 'n8n-workflow';

import { fanOut, isConsumed, publisherOf, sha256, startFailureOf } from '../../src/internal';
import type { PlannedGroup } from '../AgentSwarm/actions/task/fanOutGroups';
import { warnOfLoop } from '../AgentSwarm/actions/task/fields';
import { nameOfExecution, placeOf } from '../executions/origin';
import { isTest } from '../internals/execution';
import { brokerOf } from '../shared/credentials';
import { samples } from './output';
import type { StopGuard } from './stopGuard';
import type { ParallelRun, SentGroup } from './types';

export function sender(
  run: ParallelRun,
  guard: StopGuard,
): (group: PlannedGroup) => Promise<SentGroup | INodeExecutionData[]> {
  const { context, values } = run;
  const place = placeOf(context);
  // Derive the IDs of task groups from the execution rather than from its trigger event, so that a resumed execution
  // computes the same IDs and finds the groups that it has already sent.
  const origin = nameOfExecution(context);
  return async ({ items, nth, peers, work, children }) => {
    if (children.length === 0) return [];
    const { queue, destination } = values(items[0] ?? 0);
    const consumed = destination === 'queue' ? queue : undefined;
    if (isTest(context) && !(await work.withRedis((redis) => isConsumed(redis, consumed)))) {
      const failure =
        consumed === undefined
          ? undefined
          : await work.withRedis((redis) => startFailureOf(redis, consumed));
      return samples(context, items, children, failure);
    }
    const content = children.map(({ traceparent: _ofAttempt, ...request }) => request);
    const asked = [origin.name, sha256(JSON.stringify(content))];
    // The publisher connects lazily, so a resumed execution with nothing left to send can collect its results while
    // RabbitMQ is down.
    const publisher = publisherOf(await brokerOf(context));
    // Whether a retry of the parent task would reuse this group. That never happens in a sub-workflow, where each call
    // creates new groups.
    const isRetried =
      work.parent !== undefined && !work.parent.isLast && context.getMode() !== 'integrated';
    guard.signal.throwIfAborted();
    const { group_id: id } = await fanOut(
      { ...work, publisher, origin, place: `${place} ${nth}` },
      {
        installation: context.getInstanceId(),
        asked,
        registered: (group) => guard.add(group, isRetried),
      },
    );
    warnOfLoop(context, (work.parent?.round ?? 0) + 1, work.dispatch.maxRounds);
    const { deadlineMs } = work.settings;
    return { id, items, peers, children, asked, deadlineMs };
  };
}
