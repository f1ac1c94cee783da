import { getCostsOperation } from './actions/cost/get.operation';
import { discardOperation } from './actions/deadLetter/discard.operation';
import { getDeadLetterOperation } from './actions/deadLetter/get.operation';
import { getManyDeadLettersOperation } from './actions/deadLetter/getMany.operation';
import { replayOperation } from './actions/deadLetter/replay.operation';
import { cancelGroupOperation } from './actions/group/cancel.operation';
import { getGroupOperation } from './actions/group/get.operation';
import { deletePayloadOperation } from './actions/payload/delete.operation';
import { loadPayloadOperation } from './actions/payload/load.operation';
import { storePayloadOperation } from './actions/payload/store.operation';
import { cancelAllOperation } from './actions/queue/cancelAll.operation';
import { pauseQueueOperation } from './actions/queue/pause.operation';
import { resumeQueueOperation } from './actions/queue/resume.operation';
import { retryQueueNowOperation } from './actions/queue/retryNow.operation';
import { createOrUpdateOperation } from './actions/rateLimit/createOrUpdate.operation';
import { getRateLimitOperation } from './actions/rateLimit/get.operation';
import { pauseOperation } from './actions/rateLimit/pause.operation';
import { reportUsageOperation } from './actions/rateLimit/reportUsage.operation';
import { resumeOperation } from './actions/rateLimit/resume.operation';
import { waitForCapacityOperation } from './actions/rateLimit/wait.operation';
import { cancelOperation } from './actions/task/cancel.operation';
import { completeOperation } from './actions/task/complete.operation';
import { deadLetterOperation } from './actions/task/deadLetter.operation';
import { dispatchOperation } from './actions/task/dispatch.operation';
import { extendLeaseOperation } from './actions/task/extendLease.operation';
import { failOperation } from './actions/task/fail.operation';
import { fanOutOperation } from './actions/task/fanOut.operation';
import { getOperation } from './actions/task/get.operation';
import { handOffOperation } from './actions/task/handOff.operation';
import { reportProgressOperation } from './actions/task/reportProgress.operation';
import { retryLaterOperation } from './actions/task/retryLater.operation';
import { retryNowOperation } from './actions/task/retryNow.operation';
import type { Operation } from './operation';

/** All operations by resource, most used first. The node's form and its tool variants are generated from this table. */
export const OPERATIONS = {
  task: {
    dispatch: dispatchOperation,
    get: getOperation,
    cancel: cancelOperation,
    complete: completeOperation,
    fail: failOperation,
    fanOut: fanOutOperation,
    handOff: handOffOperation,
    reportProgress: reportProgressOperation,
    retryLater: retryLaterOperation,
    retryNow: retryNowOperation,
    deadLetter: deadLetterOperation,
    extendLease: extendLeaseOperation,
  },
  deadLetter: {
    getMany: getManyDeadLettersOperation,
    replay: replayOperation,
    // Do not rename this operation to `get`: it needs RabbitMQ, and node versions before 3 hide the RabbitMQ credential
    // for every operation named `get`.
    getDeadLetter: getDeadLetterOperation,
    discard: discardOperation,
  },
  rateLimit: {
    waitForCapacity: waitForCapacityOperation,
    reportUsage: reportUsageOperation,
    get: getRateLimitOperation,
    createOrUpdate: createOrUpdateOperation,
    pause: pauseOperation,
    resume: resumeOperation,
  },
  cost: { get: getCostsOperation },
  group: { get: getGroupOperation, cancel: cancelGroupOperation },
  payload: {
    store: storePayloadOperation,
    load: loadPayloadOperation,
    delete: deletePayloadOperation,
  },
  queue: {
    pause: pauseQueueOperation,
    resume: resumeQueueOperation,
    retryNow: retryQueueNowOperation,
    cancelAll: cancelAllOperation,
  },
} as const satisfies Record<string, Record<string, Operation>>;
