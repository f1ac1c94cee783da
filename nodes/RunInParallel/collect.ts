import {
  type ChildReport,
  getGroup,
  type JsonObject,
  readSentData,
  type UsageReport,
} from '../../src/internal';
import { readChildren } from '../AgentSwarm/actions/group/children';
import { requireRedis } from '../AgentSwarm/credentials';
import { nodeError } from '../lib/forms/errors';
import { hintOnce } from '../lib/forms/hints';
import { describeEnd } from './failures';
import { representatives, sourceOf } from './pairing';
import type { ParallelRun, Plan, SentGroup } from './types';
import { type ChildVerdict, verdictOf } from './verdict';

/** A child task of a closed group. */
export interface EndedChild {
  readonly json: ChildReport & { readonly data: JsonObject | null | undefined };
  /** The indexes of the input items from which the child may have come. */
  readonly from: readonly number[];
  readonly verdict: ChildVerdict;
}

export interface EndedGroup {
  readonly children: readonly EndedChild[];
  readonly hasParentTask: boolean;
  /** Whether Continue When asks for all children. */
  readonly waitsForAll: boolean;
  /** Whether Continue When asks for some successes, and got them. */
  readonly hasEnough: boolean;
  /** LLM usage of the children and all their descendants. */
  readonly usage: UsageReport | undefined;
}

/**
 * Reads the children of a closed group.
 *
 * @throws NodeOperationError if a child has not succeeded although Require All Tasks to Succeed is on
 */
export async function collect(
  { context, values, reach }: ParallelRun,
  { id, items, peers, children, asked, hasParentTask }: SentGroup,
  plan: Plan | undefined,
): Promise<EndedGroup> {
  const withRedis = await requireRedis(context);
  const results = await readChildren(withRedis, reach, id);
  const failed = results.filter(({ state }) => state !== 'done');
  const { joinWhen, options } = values(items[0] ?? 0);
  if (options.failUnlessAllDone && failed[0]) {
    throw nodeError(context.getNode(), {
      message: `${failed.length} of ${results.length} tasks are not done. The first, ${failed[0].index}, is ${describeEnd(failed[0])}`,
      description: `To continue with the others, turn off Require All Tasks to Succeed. Group: Get returns their results for the group ID ${id}.`,
    });
  }
  // A retry reuses the tasks that the first attempt sent, so check whether those tasks still match the current input.
  const isSame =
    results.length === children.length &&
    (plan?.asked?.some((one) => asked.includes(one)) ?? false);
  const data = isSame
    ? children.map((child) => child.data)
    : await withRedis((redis) => readSentData(redis, id, results.length));
  if (!isSame) hintOnce(context, EARLIER_PLAN, 'warning');
  const group = await withRedis((redis) => getGroup(redis, id));
  return {
    children: results.map((result) => ({
      json: { ...result, data: data[result.index] },
      from: isSame ? sourceOf(result.index, items) : representatives(context, peers),
      verdict: verdictOf(result, group.closed_by),
    })),
    hasParentTask,
    waitsForAll: joinWhen === 'all',
    hasEnough: group.closed_by === 'enough',
    usage: group.swarm_usage ?? group.usage,
  };
}

const EARLIER_PLAN =
  'These are the results of the tasks that an earlier attempt sent, with the data that it sent. The input has changed since, so they cannot be matched to individual input items. Keep values that change between attempts, such as $now, out of the tasks.';
