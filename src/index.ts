/*
 * The package's public API, frozen at release 1.2.0. Do not add to it: every name here, with its signature, is promised
 * forever (see `test/repository/promisedNames.json`). Nodes import `internal.ts` instead.
 *
 * To change a function or a class that is listed here, keep its released signature in `compat.ts`.
 */
export {
  formatError,
  isAgentSwarmError,
  messageOf,
  RejectedError,
  UnavailableError,
  ValidationError,
} from './base/core/errors';
export { isObject, type Json, jsonIn, type JsonObject } from './base/core/json';
export { mask } from './base/core/mask';
export { REPORT_WAIT_MS, retryWhileUnavailable } from './base/core/retryWhileUnavailable';
export { sha256 } from './base/core/sha256';
export { watchForShutdown } from './base/core/shutdown';
export { shorten, truncate } from './base/core/text';
export { currentTime } from './base/core/time';
export { sleep, withTimeout } from './base/core/timers';
export { readSettings } from './base/core/validation';
export { readTime } from './base/core/values/dates';
export {
  asNumber,
  durationReader,
  MAX_DOLLARS,
  readDollars,
  readKibibytes,
  readNumber,
  readPercentage,
} from './base/core/values/numbers';
export {
  cleanText,
  flagIn,
  invalidValue,
  isBlank,
  readFlag,
  splitList,
  textIn,
} from './base/core/values/text';
export type {
  ConsumerEvents,
  EmitEvent,
  EventName,
  LaneShortage,
  LeftQueue,
  UnmatchedPath,
} from './base/domain/events';
export { type GroupOptions, groupSchema } from './base/domain/groups';
export type {
  DeliveryItem,
  MessageInfo,
  Readiness,
  RunHost,
  SavedEnd,
  WaitingExecution,
} from './base/domain/host';
export { readTraceparent } from './base/domain/message';
export { checkPath, parsePath } from './base/domain/messagePath';
export { deadQueueOf, isInternalQueue, MAX_BODY_BYTES } from './base/domain/names';
export {
  errorTypeOf,
  type ExecutionEnd,
  type RunEnd,
  type RunError,
  type RunResult,
  type TaskOutcome,
  type TaskOutcomeKind,
} from './base/domain/outcome';
export {
  type Amount,
  type Ask,
  type AskOptions,
  askSchema,
  type Constraint,
  type CreateResult,
  type EndResult,
  type ExtendResult,
  type RATE_LIMIT_USE,
  type RateLimitLimits,
  type rateLimitNameSchema,
  type RateLimitOptions,
  rateLimitSchema,
  type RateLimitState,
  type ReportResult,
  type ReserveResult,
  type TaskRateLimit,
  type taskRateLimitSchema,
  type Usage,
  type UsageOptions,
  usageSchema,
} from './base/domain/rateLimits';
export type { Refusal } from './base/domain/refusal';
export type { ProviderLimits } from './base/domain/reportedLimits';
export type { TaskOutput } from './base/domain/result';
export {
  brokerSchema,
  type BrokerSettings,
  consumerSchema,
  type ConsumerSettings,
  conversationSchema,
  dispatchSchema,
  type DispatchSettings,
  EXCHANGE_TYPES,
  MAX_DELAY_MS,
  payloadSchema,
  redisSchema,
  type RedisSettings,
  triggerSchema,
  type TriggerSettings,
} from './base/domain/settings';
export type {
  AcquireLeaseResult,
  Attempt,
  AttemptInfo,
  attemptsOf,
  DeadLetterCause,
  DeadLetterRecord,
  DecodeResult,
  DeliveryToken,
  FailureContext,
  KeyScope,
  Lease,
  LiveToken,
  Loaded,
  LoadPayloadResult,
  Reason,
  RetryMessage,
  SettleResult,
  Task,
  TaskName,
  TaskQuery,
  TaskState,
  TaskTenant,
  TIME_BOUNDS_MS,
  Unreadable,
  WithoutRun,
  WorkflowName,
} from './base/domain/task';
export { withCounts } from './base/domain/taskBody';
export { DOLLAR, MAX_UNMETERED, type UnmeteredChange } from './base/domain/usage';
export { classifyError } from './base/failures/classify';
export { readRefusal } from './base/failures/rules';
export { reviewSchema } from './base/jsonSchema/dataSchema';
export { parseJson } from './base/messages/body';
export {
  claimsOfResult,
  claimsWithin,
  mayJoin,
  passedOn,
  type PassOn,
} from './base/messages/grants';
export { checkBroker, checkManagement } from './base/rabbitmq/check';
export { ManagementApi, readManagementUrl } from './base/rabbitmq/managementApi';
export { publisherOf, withPublisher } from './base/rabbitmq/publisher';
export { checkRedis } from './base/redis/check';
export { withRedis, type WithRedis } from './base/redis/client';
export { checkToken, readToken } from './base/redis/deliveryToken';
export { parseQueueId } from './base/redis/keys';
export { type ChatCall, ChatSpan } from './base/telemetry/chatSpan';
export { startExecutionSpan } from './base/telemetry/executionSpan';
export {
  beginCall,
  cancelByName,
  cancelQueried,
  cancelTask,
  discard,
  dispatch,
  fanOut,
  fanOutAndContinue,
  getTask,
  itemOfJson,
  pauseAndConfirm,
  peekDelivery,
  peekTestItem,
  queryTask,
  replay,
  resolveTask,
  retryKeyOf,
  stopTask,
  Sweeper,
  testItemOfJson,
  unknownTask,
  watchForStop,
} from './compat';
export { type CallbackSettings, readCallbackSettings } from './engine/callbacks/urls';
export { Consumer, registerTrigger } from './engine/consumer/consumer';
export {
  browse,
  browseWhole,
  type DeadLetterFilter,
  getDeadLetter,
} from './engine/deadLetters/browse';
export { readOriginal } from './engine/deadLetters/copy';
export type { DeadLetter, DeadLetterQueue } from './engine/deadLetters/deadLetter';
export { discardMessages } from './engine/deadLetters/discard';
export type { ReplayOptions } from './engine/deadLetters/replay';
export type { DispatchResult } from './engine/dispatch/dispatch';
export {
  type DispatchRequest,
  isValidIntent,
  isValidRef,
  MAX_ROUNDS,
  type Origin,
} from './engine/dispatch/request';
export { awaitGroup } from './engine/groups/awaitGroup';
export type { ChildRequest } from './engine/groups/children';
export { takeGroup } from './engine/groups/continuation';
export type { Continuation, FanOutWork } from './engine/groups/fanOut';
export { FullWorker } from './engine/groups/fullWorkers';
export { type ChildReport, getChildren, getGroup } from './engine/groups/get';
export { handOff, type HandOffWork } from './engine/groups/handOff';
export { checkWakeUp, type HostTimer, planWakeUp } from './engine/groups/suspension';
export {
  BUDGET_FIELDS,
  BUDGET_LABELS,
  type BudgetField,
  BudgetRefusal,
  type BudgetSettings,
  labelIn,
  misconfigured,
} from './engine/metering/budgetRules';
export {
  type Ending,
  type FailedAttempt,
  MeteredRequest,
  type MeterOptions,
  RateLimitRefusal,
} from './engine/metering/meteredRequest';
export { ParsedResponses } from './engine/metering/parsedResponses';
export type { CostReport } from './engine/metering/reportedCosts';
export { type Booking, reportRefusal, RequestCosts } from './engine/metering/requestCosts';
export { beginTaskRequest, type OpenTaskRequest } from './engine/metering/taskRequests';
export {
  checkPayloadSize,
  deletePayload,
  type extendPayloads,
  type LoadedPayload,
  loadPayload,
  type MAX_PAYLOAD_BYTES,
  type MAX_SHARE,
  type Payload,
  type STORE_ELSEWHERE,
  type StoredPayload,
  storePayload,
  type writePayload,
} from './engine/payloads/payloads';
export { previewJson, previewMessage } from './engine/preview/preview';
export { resumeQueue } from './engine/queues/controls';
export { SHORTAGE_REMEDIES } from './engine/queues/overflowQueues';
export {
  consumedQueues,
  howToMove,
  isConsumed,
  listDeadLettersCommand,
  queueIdOfQueue,
} from './engine/queues/queues';
export { describeSharing, otherWorkflows } from './engine/queues/queueWorkflows';
export {
  describeStartFailure,
  missingQueueExplainer,
  recordStartFailure,
  type StartFailure,
  startFailureOf,
} from './engine/queues/startFailures';
export type { CanceledByName } from './engine/tasks/cancel/cancelByName';
export { cancelGroup } from './engine/tasks/cancel/cancelSwarm';
export { watchForStoppedExecution } from './engine/tasks/cancel/stoppedParents';
export { beginInPlaceWait } from './engine/tasks/execution/inPlaceWait';
export {
  extendLease,
  type FollowedExecution,
  followExecution,
  MAX_LEASE_MS,
} from './engine/tasks/execution/runningExecution';
export {
  isReleased,
  reportRetryNow,
  RETRY_VERDICTS,
  retryNow,
  retryQueueNow,
  type RetryVerdict,
} from './engine/tasks/lifecycle/retryNow';
export { KnownTasks } from './engine/tasks/lookup/knownTasks';
export { ANY_NAME, type NameKind } from './engine/tasks/lookup/locate';
export { type SentTask, SentTasks } from './engine/tasks/lookup/sentTasks';
export {
  type NodeOutcome,
  reportExecutionEnd,
  reportExecutionEndWithRetry,
  reportOutcomeWithRetry,
} from './engine/tasks/outcomes/reportOutcome';
export { fittingResult } from './engine/tasks/outcomes/resultSchema';
export {
  createdBy,
  type CreatedItem,
  creatorOf,
  rememberCreated,
} from './engine/tasks/records/created';
export { readPercent, reportProgress } from './engine/tasks/records/taskProgress';
export { type CostPeriod, readDay } from './llm/costReports/dateRange';
export { formatDollars, formatNames } from './llm/costReports/format';
export { type RangeReport, readCostRange, warningsAbout } from './llm/costReports/rangeReport';
export { readCosts } from './llm/costReports/report';
export { endpointNamed, withoutModelsPrefix } from './llm/prices/priceList';
export { isPriceListOld, oldPriceListWarning } from './llm/prices/priceListAge';
export {
  loadPricing,
  type Price,
  type Pricing,
  type PricingOptions,
  type Quote,
} from './llm/prices/pricing';
export {
  costAt,
  listedCost,
  type OwnPrices,
  type PricedModel,
  type PricedTokens,
} from './llm/prices/tariffs';
export {
  flatOptionsOf,
  isStateless,
  messagesOfBody,
  settingsOfBody,
} from './llm/providers/apiRequests';
export type {
  BilledOptions,
  CallUsage,
  HostedTool,
  Modality,
  ModalityTokens,
  ModelRequest,
} from './llm/providers/llmRequest';
export { isProviderCredential, isProviderHost } from './llm/providers/lookup';
export { type PromptMessage, textOfContent } from './llm/providers/promptMessages';
export { type PaidApi, recognizeApi } from './llm/providers/providerApis';
export { readBilledOptions } from './llm/providers/providerRequest';
export {
  LITELLM_COST_HEADER,
  readCharges,
  readReportedTokens,
  ResponseUsage,
  type UsageSources,
} from './llm/providers/providerUsage';
export {
  outputOnArrival,
  readProviderLimits,
  waitInFields,
  waitInHeaders,
  waitInText,
} from './llm/rateLimiter/providerHeaders';
export type { BlockReason } from './llm/rateLimiter/rateLimits';
export { reportUsage, type Used, type UsedResult } from './llm/rateLimiter/reportUsage';
export {
  readReservation,
  type Reservation,
  type reservationIdOf,
  type reservationOf,
  writeReservation,
} from './llm/rateLimiter/reservation';
export {
  type CallOptions,
  type CallResult,
  type pauseAfter,
  type RateLimitedCall,
  type RateLimiter,
  rateLimiterFor,
  type reservationRenewer,
  waitForReservation,
  type WaitForReservationOptions,
  type WaitForReservationResult,
  type Waits,
} from './llm/rateLimiter/waitForCapacity';
export {
  factsOfBody,
  factsOfStored,
  parseResponseBody,
  type ReportedUsage,
  restoredBody,
  storedBody,
  usageOfBody,
} from './llm/responseCache/apiResponses';
export type { CurrentAttempt } from './llm/responseCache/attemptValues';
export {
  type NamedRequest,
  nameRequest,
  type RequestContent,
} from './llm/responseCache/requestNames';
export {
  type CallNames,
  forgetAnswers,
  forgetSimilarPrompts,
  readAnswer,
  storeAnswer,
} from './llm/responseCache/store';
export type { PlainResponse, ResponseFacts } from './llm/responseCache/storedResponses';
export {
  type Budget,
  type BudgetReservation,
  type BudgetResult,
  releaseBudgets,
  type ReservationRequest,
  type ReservationWait,
  reserveBudgets,
  waitForBudgets,
} from './llm/spending/budgets';
export { bookAbandonedRequests } from './llm/spending/inFlight';
export { dayIn, isTimeZone, UTC } from './llm/spending/periods';
export { dayOf, type PaidCall, recordCosts, withoutGrants } from './llm/spending/recordCosts';
export { expectUnmetered, recordUnmetered } from './llm/spending/unmetered';
export { logAct } from './operations/actions/auditLog';
export {
  MISSING_INTERNALS_RENEWAL_MS,
  type MissingInternal,
  recordMissingInternals,
} from './operations/monitoring/missingInternals';
export { checkAlertsNow, Monitor, type OutageState } from './operations/monitoring/monitor';
export {
  ALERT_TYPES_OF_1_2 as ALERT_TYPES,
  type MonitorEvent,
  monitorSchema,
  type MonitorSettings,
} from './operations/monitoring/settings';
