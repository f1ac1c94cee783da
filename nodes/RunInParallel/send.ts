import type { IExecuteFunctions } from 'n8n-workflow';

import { fanOut, publisherOf, sha256 } from '../../src/internal';
import type { PlannedGroup } from '../AgentSwarm/actions/task/fanOutGroups';
import { warnOfLoop } from '../AgentSwarm/actions/task/fields';
import { nameOfExecution, callSiteOf } from '../lib/executions/origin';
import { readBrokerSettings } from '../lib/forms/credentials';
import type { StopGuard } from './stopGuard';
import type { SentGroup } from './types';

export function sender(
  context: IExecuteFunctions,
  guard: StopGuard,
  hasCaller: boolean,
): (group: PlannedGroup) => Promise<SentGroup> {
  const callSite = callSiteOf(context);
  // Derive the IDs of task groups from the execution rather than from its trigger event, so that a resumed execution
  // computes the same IDs and finds the groups that it has already sent.
  const origin = nameOfExecution(context);
  return async ({ items, nth, peers, work, children }) => {
    const content = children.map(({ traceparent: _ofAttempt, ...request }) => request);
    const asked = [origin.name, sha256(JSON.stringify(content))];
    // The publisher connects lazily, so a resumed execution with nothing left to send can collect its results while
    // RabbitMQ is down.
    const publisher = publisherOf(await readBrokerSettings(context));
    const hasParentTask = work.parent !== undefined;
    // A retry of the parent task reuses this group, except in a sub-workflow, where each call creates new groups.
    const keepsData = hasParentTask && context.getMode() !== 'integrated';
    const isRetried = keepsData && !work.parent?.isLast;
    guard.signal.throwIfAborted();
    const { group_id: id } = await fanOut(
      { ...work, publisher, origin, place: `${callSite} ${nth}` },
      {
        installation: context.getInstanceId(),
        asked,
        keepsData,
        hasCaller,
        registered: (group) => guard.add(group, isRetried),
      },
    );
    warnOfLoop(context, (work.parent?.round ?? 0) + 1, work.dispatch.maxRounds);
    const { deadlineMs } = work.settings;
    return { id, items, peers, children, hasParentTask, asked, deadlineMs };
  };
}
