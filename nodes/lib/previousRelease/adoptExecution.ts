import './takeOver';

import { leaveUnwatched } from '../executions/unmetered/watch';
import * as adoption from '../metering/adoptExecution';
import { ExecutionMeter } from '../metering/executionMeter';

/*
 * What the execution hook of a running 1.3.0 gets when it first loads `adoptExecution` after this release was
 * installed. The build forwards the earlier path to this file.
 *
 * @compat 1.3.0 peer
 */

export const { failWithCallee } = adoption;

/** The meters that stand in for one of 1.3.0. That release watches all sub-workflows of their executions. */
const standIns = new WeakSet<ExecutionMeter>();

export const adoptExecution: typeof adoption.adoptExecution = (context, origin) => {
  const inherited = origin.inherited && toCurrent(origin.inherited);
  if (inherited && standIns.has(inherited)) leaveUnwatched(context);
  return adoption.adoptExecution(context, { plan: origin.plan, inherited });
};

/** Replaces a meter of 1.3.0, whose methods differ. */
function toCurrent(meter: Pick<ExecutionMeter, 'plan' | 'redis' | 'digest'>): ExecutionMeter {
  if (meter instanceof ExecutionMeter) return meter;
  // Keep the digest, which shows whether a node has changed the plan since the caller started.
  const standIn = Object.assign(new ExecutionMeter(meter.plan, meter.redis), {
    digest: meter.digest,
  });
  standIns.add(standIn);
  return standIn;
}
