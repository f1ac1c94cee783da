import './takeOver';

import { leaveUnwatched } from '../executions/unmetered/watch';
import * as adoption from '../metering/adoptExecution';
import { ExecutionMeter } from '../metering/executionMeter';

/*
 * Adapts `metering/adoptExecution` to the execution hook of a running 1.3.0. That hook loads the module on first use,
 * possibly after this release was installed. The build forwards the module's earlier path to this file.
 *
 * @compat 1.3.0 peer
 */

export const { failWithCallee } = adoption;

/** The meters that replace a meter of 1.3.0. In their sub-workflows, 1.3.0 already watches for unmetered nodes. */
const standIns = new WeakSet<ExecutionMeter>();

export const adoptExecution: typeof adoption.adoptExecution = (context, origin) => {
  const inherited = origin.inherited && toCurrent(origin.inherited);
  if (inherited && standIns.has(inherited)) leaveUnwatched(context);
  return adoption.adoptExecution(context, { plan: origin.plan, inherited });
};

/** Returns a meter of this release. A meter of 1.3.0 has different methods, and is therefore converted. */
function toCurrent(meter: Pick<ExecutionMeter, 'plan' | 'redis' | 'digest'>): ExecutionMeter {
  if (meter instanceof ExecutionMeter) return meter;
  // Copy the original digest of the metering plan. `adoptExecution` uses it to reject a plan that a node has changed,
  // and a newly computed digest would hide such a change.
  const standIn = Object.assign(new ExecutionMeter(meter.plan, meter.redis), {
    digest: meter.digest,
  });
  standIns.add(standIn);
  return standIn;
}
