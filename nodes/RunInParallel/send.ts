import type { IExecuteFunctions } from 'n8n-workflow';

import { type ChildRequest, fanOut, publisherOf, sha256, sha256OfList } from '../../src/internal';
import { warnOfLoop } from '../AgentSwarm/actions/task/fields';
import { readBrokerSettings } from '../lib/forms/credentials';
import { type ContinuedGroup, originOf, placeOf } from './earlierRuns';
import type { StopGuard } from './stopGuard';
import type { SentGroup } from './types';

interface Sending {
  readonly guard: StopGuard;
  readonly hasCaller: boolean;
  /** Whether each result must belong to one of the current requests, because the node outputs it for that row. */
  readonly matchesRows: boolean;
}

/**
 * Returns a function that sends a planned group. A retry of the parent task finds the group of its earlier attempt
 * instead. With `matchesRows`, the requests that this group lacks are then sent as another group.
 */
export function sender(
  context: IExecuteFunctions,
  { guard, hasCaller, matchesRows }: Sending,
): (group: ContinuedGroup) => Promise<SentGroup[]> {
  const origin = originOf(context);

  /** @param wanted the positions of the requests to send */
  async function send(
    planned: ContinuedGroup,
    wanted: readonly number[],
    part: number,
  ): Promise<SentGroup> {
    const { items, peers, work, children, taken } = planned;
    const requests = wanted.map((position) => children[position] as ChildRequest);
    const content = requests.map(({ traceparent: _ofAttempt, ...request }) => ({
      ...request,
      files: request.files?.sha256,
    }));
    const sentBy = part === 0 ? origin.name : `${origin.name} ${sha256(wanted.join())}`;
    const asked = [sentBy, await sha256OfList(content)];
    // The publisher connects lazily, so a resumed execution with nothing left to send can collect its results while
    // RabbitMQ is down.
    const publisher = publisherOf(await readBrokerSettings(context));
    const hasParentTask = work.parent !== undefined;
    // A retry of the parent task reuses this group, except in a sub-workflow, where each call creates new groups.
    const keepsData = hasParentTask && context.getMode() !== 'integrated';
    const isRetried = keepsData && !work.parent?.isLast;
    guard.signal.throwIfAborted();
    const { group_id: id, positions: matched } = await fanOut(
      {
        ...work,
        count: requests.length,
        request: (index) => requests[index] as ChildRequest,
        publisher,
        origin,
        place: `${placeOf(context, planned)}${part === 0 ? '' : ` ${part}`}`,
      },
      {
        installation: context.getInstanceId(),
        asked,
        keepsData,
        taken: part === 0 ? taken : taken && new Map(),
        matchesChildren: matchesRows,
        hasCaller,
        registered: (group) => guard.add(group, isRetried),
      },
    );
    const positions = matched?.map((at) => (at === undefined ? at : wanted[at])) ?? wanted;
    const { deadlineMs } = work.settings;
    return { id, items, peers, children, positions, hasParentTask, asked, deadlineMs };
  }

  return async (planned) => {
    const { work, children } = planned;
    const groups: SentGroup[] = [];
    let wanted = [...children.keys()];
    for (let part = 0; wanted.length > 0; part += 1) {
      const group = await send(planned, wanted, part);
      const found = new Set(group.positions);
      const missing = wanted.filter((position) => !found.has(position));
      // A condition other than All Tasks was decided among the earlier rows, so it holds only for exactly those rows.
      const isUseful =
        work.settings.joinWhen === 'all'
          ? missing.length < wanted.length
          : missing.length === 0 && !found.has(undefined);
      if (!isUseful) continue;
      groups.push(group);
      wanted = missing;
    }
    warnOfLoop(context, (work.parent?.round ?? 0) + 1, work.dispatch.maxRounds);
    return groups;
  };
}
