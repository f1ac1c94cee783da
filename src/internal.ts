/*
 * What the nodes and credentials use of the engine. They import from `src` only through this file.
 *
 * This is not a public API: any name here can change or disappear in any release.
 */
export { Alarm } from './base/core/alarm';
export { chunksOf } from './base/core/chunks';
export { checkDepth, MAX_LEVELS, withinStack } from './base/core/depth';
export {
  formatError,
  isAgentSwarmError,
  messageOf,
  RejectedError,
  UnavailableError,
  ValidationError,
} from './base/core/errors';
export { type Fields, fieldsIn, firstIn, listIn, ownValueAt, stringIn } from './base/core/fields';
export { counted, duration, figure, sum } from './base/core/format';
export { isObject, type Json, jsonIn, type JsonObject } from './base/core/json';
export { getOrInsert, memoize, perObject } from './base/core/maps';
export { readStrain } from './base/core/strain';
export { type HostBounds, MAX_AUTOMATIC_PREFETCH } from './base/domain/bottleneck';
export { mask } from './base/core/mask';
export { REPORT_WAIT_MS, retryWhileUnavailable } from './base/core/retryWhileUnavailable';
export { sha256, sha256OfList } from './base/core/sha256';
export { mapYielding, timeSlices } from './base/core/yielding';
export { watchForShutdown } from './base/core/shutdown';
export { Sweeper } from './base/core/sweeper';
export { shorten, truncate } from './base/core/text';
export { currentTime, DAY_MS, HOUR_MS, MINUTE_MS } from './base/core/time';
export { sleep, withTimeout } from './base/core/timers';
export { readSettings, spellingsOf } from './base/core/validation';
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
export { readServerUrl } from './base/core/values/serverUrls';
export {
  cleanText,
  flagIn,
  invalidValue,
  isBlank,
  isSameName,
  readFlag,
  splitList,
  textIn,
} from './base/core/values/text';
export { urlIn } from './base/core/values/urls';
export { adviceOf } from './base/domain/advice';
export type { ConsumerEvents, EmitEvent, EventName, UnmatchedPath } from './base/domain/events';
export {
  type Attachments,
  checkFileLimits,
  type FileContent,
  type FileInfo,
  type FileSource,
  type FileStore,
  infoOf,
  withDistinctFields,
} from './base/domain/files';
export { type ClosedBy, groupSchema, readJoinKey } from './base/domain/groups';
export type {
  DeliveryItem,
  FailedTask,
  Readiness,
  RunHost,
  SavedEnd,
  WaitingExecution,
  WorkerMistake,
} from './base/domain/host';
export { readTraceparent } from './base/domain/message';
export { checkPath, parsePath } from './base/domain/messagePath';
export { deadQueueOf, isInternalQueue, MAX_BODY_BYTES } from './base/domain/names';
export { type FailedStep, mergeSteps, nameOfStep } from './base/domain/failedSteps';
export type { ExecutionEnd, FailedOutput, RunEnd, RunError } from './base/domain/outcome';
export { REFUSED_BY_HOST } from './base/domain/outcome';
export {
  askSchema,
  type Constraint,
  type RateLimitLimits,
  rateLimitSchema,
  type RateLimitState,
  usageSchema,
} from './base/domain/rateLimits';
export type { ProviderLimits } from './base/domain/reportedLimits';
export type { ResultReport, TaskOutput } from './base/domain/result';
export {
  brokerSchema,
  type BrokerSettings,
  conversationSchema,
  dispatchSchema,
  type DispatchSettings,
  MAX_DELAY_MS,
  MAX_FAIR_QUEUES,
  payloadSchema,
  redisSchema,
  type RedisSettings,
  triggerSchema,
  type TriggerSettings,
} from './base/domain/settings';
export {
  type DeliveryToken,
  type KeyScope,
  type LiveToken,
  type TaskName,
  type TaskTenant,
} from './base/domain/task';
export { withCounts } from './base/domain/taskBody';
export { titleOf } from './base/domain/taskTitle';
export { DOLLAR, MAX_UNMETERED, type UnmeteredChange, type UsageReport } from './base/domain/usage';
export {
  isServerUnavailable,
  isServiceError,
  PAUSED_BY_A_PERSON,
  wasRefused,
} from './base/failures/classify';
export type { Answer, Rule } from './base/failures/rule';
export { findRule, UNHANDLED_FAILURES } from './base/failures/rules';
export { SERVER_REPLY } from './base/failures/serverRules';
export { TaskData } from './base/failures/taskData';
export { refusalIn } from './base/domain/refusal';
export {
  atTrigger,
  type Choice,
  chooseDepth,
  describeReason,
  describeStart,
  type EarlierAttempt,
  type Gap,
  REPLAY_STARTS,
  RETRY_FROM,
  type RetryFrom,
  START_OVER,
  type Situation,
  type StartingPoint,
  type StartReason,
} from './base/failures/startingPoint';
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
export { missingQueueOf } from './base/rabbitmq/errors';
export { ManagementApi, readManagementUrl } from './base/rabbitmq/managementApi';
export { publisherOf, withPublisher } from './base/rabbitmq/publisher';
export { checkRedis } from './base/redis/check';
export {
  type RedisClient,
  withRedis,
  type WithRedis,
  withRedisIfFast,
  withRedisOf,
} from './base/redis/client';
export {
  checkToken,
  handleOf,
  isDeliveryToken,
  isHandle,
  readToken,
  TEST_TOKEN,
} from './base/redis/deliveryToken';
export { readGroupRecord } from './base/redis/groupRecord';
export { parseQueueId } from './base/redis/keys';
export { startExecutionSpan } from './base/telemetry/executionSpan';
export { type CallbackSettings, readCallbackSettings } from './engine/callbacks/urls';
export { Consumer, registerTrigger } from './engine/consumer/consumer';
export { usesUpSnoozeTime } from './engine/consumer/settlement/retryPolicy';
export {
  browse,
  browseWhole,
  type DeadLetterFilter,
  getDeadLetter,
} from './engine/deadLetters/browse';
export { readOriginal } from './engine/deadLetters/copy';
export type { DeadLetter } from './engine/deadLetters/deadLetter';
export type { ReplayOptions } from './engine/deadLetters/replay';
export {
  findDeadLetterQueue,
  describeLeftAlone,
  type LeftAlone,
} from './engine/deadLetters/sources';
export { describeSuperseded } from './engine/deadLetters/superseded';
export { dispatch, type DispatchResult } from './engine/dispatch/dispatch';
export { hasConversations } from './engine/dispatch/sendTask';
export { executionName, numberOccurrence } from './engine/dispatch/occurrences';
export {
  type DispatchRequest,
  isValidIntent,
  isValidRef,
  MAX_ROUNDS,
  type Origin,
} from './engine/dispatch/request';
export { markHandled } from './engine/deadLetters/repairs';
export { awaitGroup } from './engine/groups/awaitGroup';
export type { ChildRequest } from './engine/groups/children';
export { takeGroup } from './engine/groups/continuation';
export { isSentFor } from './engine/groups/matchChildren';
export { tenantOfGroup } from './engine/groups/description';
export {
  checkFanOut,
  fanOut,
  type FanOutWork,
  foreseeGroup,
  groupIdIn,
} from './engine/groups/fanOut';
export { FullWorker } from './engine/groups/fullWorkers';
export { type ChildReport, findBudgetWait, getChildren, getGroup } from './engine/groups/get';
export { handOff, type HandOffWork } from './engine/groups/handOff';
export { tenantMark } from './engine/groups/parent';
export type { TakenResult } from './engine/groups/progress';
export { readSentData } from './engine/groups/sentData';
export type { Holder } from './engine/groups/slotDeadlock';
export { checkWakeUp, type HostTimer, planWakeUp } from './engine/groups/suspension';
export { RENEW_WAITER_MS, type SlotRequest, Waiters } from './engine/groups/waiters';
export {
  continueList,
  type OwnerState,
  type RunName,
  withdrawResults,
} from './engine/reruns/continueList';
export { recordOutput, recordRetry, recordRunEnd } from './engine/reruns/runEnd';
export type { RunOwner } from './engine/reruns/runLog';
export { canonicalize } from 'json-canonicalize';
export {
  BUDGET_EXHAUSTED,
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
export { describeAssumedPrice } from './engine/metering/unpricedModels';
export {
  copyFile,
  filesOfPayload,
  isMissingFile,
  openFiles,
  type PayloadFile,
  readFilePayload,
  storeLargeFile,
} from './engine/payloads/filePayloads';
export { sweepFiles } from './engine/payloads/fileSweep';
export { FILES_AT_ONCE, readAttachments } from './engine/payloads/fileTransfer';
export {
  deletePayload,
  loadPayload,
  MAX_PAYLOAD_BYTES,
  type Payload,
  storePayload,
  MAX_SHARE,
} from './engine/payloads/payloads';
export { missingFiles } from './engine/payloads/resultPayloads';
export { previewJson, previewMessage, previewSamples } from './engine/preview/preview';
export {
  readSamples,
  SAMPLED_REQUESTS,
  sampleMessages,
  type Samples,
  type SampleScope,
  type SampleSender,
  storeSamples,
} from './engine/preview/samples';
export { SHORTAGE_REMEDIES } from './engine/queues/overflowQueues';
export {
  consumedQueues,
  howToMove,
  isConsumed,
  listDeadLettersCommand,
  queueIdOfQueue,
  readRegisteredSettings,
} from './engine/queues/queues';
export {
  describeMistake,
  describeSharing,
  otherWorkflows,
  workflowsConsuming,
} from './engine/queues/queueWorkflows';
export {
  describeStartFailure,
  missingQueueExplainer,
  recordStartFailure,
  type StartFailure,
  startFailureOf,
} from './engine/queues/startFailures';
export { sendSignal, type Signal } from './engine/queues/signals';
export { type CanceledByName, type CancelQuery } from './engine/tasks/cancel/cancelByName';
export { cancelGroup } from './engine/tasks/cancel/cancelSwarm';
export { watchForStoppedExecution } from './engine/tasks/cancel/stoppedParents';
export { mustEnd, STOP_WARNINGS, type StopState } from './engine/tasks/cancel/stopRequests';
export {
  type PastAttempts,
  readPastAttempts,
  recordStart,
  forgetWorker,
} from './engine/tasks/execution/attemptStart';
export {
  decryptJournal,
  Journal,
  JOURNAL_WAIT_MS,
  type JournalContent,
  type JournalHead,
} from './engine/tasks/steps/journal';
export {
  dropDependent,
  dropDoubtfulRequests,
  failedStepIn,
  hasStopped,
  planSteps,
  repeatStep,
  stepsFrom,
} from './engine/tasks/steps/plan';
export { startOf } from './engine/tasks/steps/start';
export {
  type Effect,
  hasEnded as hasStepEnded,
  isFinishedWrite,
  isKept,
  isWrite,
  ROOT,
  type Step,
  type StepFailure,
} from './engine/tasks/steps/step';
export { type FileAccess, filesOfSteps, findLostFiles } from './engine/tasks/steps/stepFiles';
export { type Place as StepPlace, StepTree } from './engine/tasks/steps/stepTree';
export { readJournal, type StoredJournal } from './engine/tasks/steps/storage';
export { attemptsSince } from './engine/tasks/steps/summary';
export { beginInPlaceWait, isFollowed } from './engine/tasks/execution/inPlaceWait';
export {
  extendLease,
  type FollowedExecution,
  followExecution,
  MAX_LEASE_MS,
} from './engine/tasks/execution/runningExecution';
export {
  isReleased,
  RETRY_VERDICTS,
  keyToRetry,
  type RetryVerdict,
} from './engine/tasks/lifecycle/retryNow';
export { queryTask, viewTask } from './engine/tasks/lookup/getTask';
export { KnownTasks } from './engine/tasks/lookup/knownTasks';
export {
  findMatches,
  interpretCancelName,
  interpretName,
  isKnown,
  locate,
  type Located,
  type NameKind,
  type NameQuery,
  unknownTaskIn,
} from './engine/tasks/lookup/locate';
export { type SentTask, SentTasks } from './engine/tasks/lookup/sentTasks';
export {
  type NodeOutcome,
  reportExecutionEnd,
  reportExecutionEndWithRetry,
  reportOutcomeWithRetry,
} from './engine/tasks/outcomes/reportOutcome';
export { fittingResult } from './engine/tasks/outcomes/resultSchema';
export { rescueFiles } from './engine/tasks/outcomes/storeResult';
export {
  createdBy,
  type CreatedItem,
  creatorOf,
  rememberCreated,
} from './engine/tasks/records/created';
export { readPercent, reportProgress } from './engine/tasks/records/taskProgress';
export type { CostPeriod } from './llm/costReports/dateRange';
export {
  formatCost,
  formatDollars,
  formatNames,
  wordingOfBudgetWait,
} from './llm/costReports/format';
export { type RangeReport, readCostRange, warningsAbout } from './llm/costReports/rangeReport';
export { endpointNamed, withoutModelsPrefix } from './llm/prices/priceList';
export type { OwnPrices } from './llm/prices/tariffs';
export {
  flatOptionsOf,
  isStateless,
  messagesOfBody,
  settingsOfBody,
} from './llm/providers/apiRequests';
export { failureInBody, FoldedResponse } from './llm/providers/foldedResponse';
export type { CallUsage, ModelRequest } from './llm/providers/llmRequest';
export {
  COMPATIBLE,
  compatibleNameAt,
  isHostedRequest,
  isMeteredNode,
  isProviderCredential,
  isProviderHost,
  nameOfRequest,
  providerNamed,
  providerOfCredential,
  providerOfLangChainType,
  providerOfNode,
} from './llm/providers/lookup';
export { type PromptMessage, textOfContent } from './llm/providers/promptMessages';
export { isLlmRequest, type PaidApi, recognizeApi } from './llm/providers/providerApis';
export { readBilledOptions } from './llm/providers/providerRequest';
export {
  LITELLM_COST_HEADER,
  readCharges,
  readReportedTokens,
  ResponseUsage,
} from './llm/providers/providerUsage';
export { gatewayAt, nameAtGateway } from './llm/rateLimiter/gateways';
export type { LimitsOwner, ModelOwner } from './llm/rateLimiter/limitOwners';
export {
  readProviderLimits,
  waitInFields,
  waitInHeaders,
  waitInText,
} from './llm/rateLimiter/providerHeaders';
export { reportUsage, type Used } from './llm/rateLimiter/reportUsage';
export { readReservation, writeReservation } from './llm/rateLimiter/reservation';
export {
  beginCall,
  type CallResult,
  type RateLimiter,
  rateLimiterFor,
  waitForReservation,
  type Waits,
} from './llm/rateLimiter/waitForCapacity';
export {
  factsOfBody,
  factsOfStored,
  parseResponseBody,
  restoredBody,
  storedBody,
  usageOfBody,
} from './llm/responseCache/apiResponses';
export {
  continueNumbering,
  type NamedRequest,
  nameRequest,
  type RequestContent,
} from './llm/responseCache/requestNames';
export { SavedTurns, type Turn } from './llm/responseCache/savedTurns';
export { type CallNames, forgetAnswers } from './llm/responseCache/store';
export type { PlainResponse, ResponseFacts } from './llm/responseCache/storedResponses';
export { bookAbandonedRequests } from './llm/spending/inFlight';
export { dayIn, endOf as endOfPeriod, isTimeZone, UTC } from './llm/spending/periods';
export { type Amounts, type PaidCall, withoutGrants } from './llm/spending/recordCosts';
export { nameInSwarm, pathInSwarm, swarmOfExecution } from './llm/spending/swarmLedger';
export { expectUnmetered, recordUnmetered } from './llm/spending/unmetered';
export { cancelOneTask, outlastTimestamps, type Stop } from './operations/actions/cancel';
export { cancelAllAs } from './operations/actions/cancelAll';
export {
  type DeadLetterTarget,
  discardDeadLetters,
  replayDeadLetters,
} from './operations/actions/deadLetters';
export { Operator } from './operations/actions/operator';
export { pauseQueueAs, resumeQueueAs, retryQueueAs } from './operations/actions/queues';
export { controlRateLimit } from './operations/actions/rateLimits';
export { cancelGroupAs } from './operations/actions/swarms';
export { retryTasks } from './operations/actions/tasks';
export { needsBroker } from './operations/monitoring/alertRules';
export {
  MISSING_INTERNALS_RENEWAL_MS,
  type MissingInternal,
  recordMissingInternals,
} from './operations/monitoring/missingInternals';
export {
  checkAlertsNow,
  Monitor,
  type OutageState,
  type Servers,
} from './operations/monitoring/monitor';
export { ALERT_TYPES, PROBLEMS } from './operations/monitoring/problems/catalog';
export {
  ALERT_TYPES_OF_1_2,
  type MonitorEvent,
  monitorSchema,
  type MonitorSettings,
} from './operations/monitoring/settings';
export { sumUsage } from './operations/swarmTree/usage';
export { readDashboardUrl } from './operations/monitoring/dashboardUrl';
