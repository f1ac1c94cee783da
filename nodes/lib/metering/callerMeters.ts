import type { ExecutionMeter } from './executionMeter';

/**
 * The meters that sub-workflows inherit, by the caller's execution context. n8n hands that very object to each
 * sub-workflow, which therefore finds the meter even if its caller has already ended.
 */
export const callerMeters = new WeakMap<object, ExecutionMeter>();
