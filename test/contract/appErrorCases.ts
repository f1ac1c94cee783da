import type { AppRun } from './appErrorsHost';

/*
 * How the errors of n8n's app nodes must be retried. The servers' replies follow the sources in `failures/sources.ts`,
 * and the right outcomes are model-labelled.
 *
 * | outcome | the task |
 * |---|---|
 * | wait | is snoozed, and continues at the failed node |
 * | quota | the same, for a daily quota |
 * | outage | continues at the failed node, and counts toward an outage |
 * | login | the same, and the error names the node's credential |
 * | continue | continues at the failed node, and does not count toward an outage |
 * | restart | is retried from the trigger |
 * | dead | is dead-lettered at once |
 */
export type Outcome = 'wait' | 'quota' | 'outage' | 'login' | 'continue' | 'restart' | 'dead';

type Fault = AppRun['fault'];

export type AppErrorCase = readonly [
  node: AppRun['node'],
  situation: string,
  outcome: Outcome,
  fault: Fault,
  /** The wait that the server asks for. */
  seconds?: number,
];

export const http = (
  status: number,
  body: object | string,
  headers?: Record<string, string>,
): Fault => ({ kind: 'http', status, body, headers });
const after = (seconds: number) => ({ 'retry-after': String(seconds) });
export const google = (code: number, reason: string, message: string, more = {}) =>
  http(code, { error: { code, message, errors: [{ reason, message, ...more }] } });
const googleRpc = (code: number, status: string, message: string) =>
  http(code, { error: { code, status, message } });
const meta = (code: number, message: string) =>
  http(400, {
    error: { message: `(#${code}) ${message}`, type: 'OAuthException', code, fbtrace_id: 'A1' },
  });
const aws = (status: number, code: string, message: string) =>
  http(
    status,
    `<ErrorResponse><Error><Type>Sender</Type><Code>${code}</Code><Message>${message}</Message></Error></ErrorResponse>`,
  );
export const smtp = (at: string, reply: string): Fault => ({ kind: 'smtp', at, reply });
const ftp = (at: string, reply: string): Fault => ({ kind: 'ftp', at, reply });
export const postgres = (
  at: 'login' | 'query',
  code: string,
  message: string,
  detail?: string,
): Fault => ({ kind: 'postgres', at, code, message, detail });
export const mysql = (at: 'login' | 'query', code: number, message: string): Fault => ({
  kind: 'mysql',
  at,
  code,
  message,
});
const ofN8n = (file: string, ...args: unknown[]): Fault => ({ kind: 'class', file, args });
const STOPPED: Fault = { kind: 'stopped' };

const quotaOf = (metric: string, period: string) =>
  `Quota exceeded for quota metric '${metric}' and limit '${metric} per ${period} per user'`;
const IN_FIVE_HOURS = new Date(Date.now() + 5 * 3_600_000).toISOString();

// prettier-ignore
export const APP_ERRORS: readonly AppErrorCase[] = [
  ['Airtable', '429', 'wait', http(429, { errors: [{ error: 'RATE_LIMIT_REACHED', message: 'Rate limit exceeded. Please try again later' }] })],
  ['Airtable', '422 for an invalid value', 'dead', http(422, { error: { type: 'INVALID_VALUE_FOR_COLUMN', message: 'Field "Score" cannot accept the provided value' } })],
  ['Airtable', '401', 'login', http(401, { error: { type: 'AUTHENTICATION_REQUIRED', message: 'Authentication required' } })],
  ['Box', '429 with Retry-After', 'wait', http(429, { type: 'error', status: 429, code: 'rate_limit_exceeded' }, after(100)), 100],
  ['ClickUp', '429', 'wait', http(429, { err: 'Rate limit reached', ECODE: 'APP_002' })],
  ['ClickUp', '401', 'login', http(401, { err: 'Token invalid', ECODE: 'OAUTH_025' })],
  ['Coda', '404', 'dead', http(404, { statusCode: 404, statusMessage: 'Not Found', message: 'Not Found' })],
  ['Code', 'no free task runner', 'outage', ofN8n('task-runners/errors/task-request-timeout.error', { elapsedSeconds: 60, isSelfHosted: true })],
  ['Code', 'a disconnected task runner', 'continue', ofN8n('task-runners/errors/task-runner-disconnected-error', 'r', false)],
  ['Code', 'its own "HTTP 404"', 'dead', { kind: 'script', message: 'HTTP 404 [line 1]' }],
  ['Code', 'its own "deadlock detected"', 'restart', { kind: 'script', message: 'deadlock detected [line 1]' }],
  ['Data Table', 'a locked SQLite database', 'continue', { kind: 'query', code: 'SQLITE_BUSY', message: 'SQLITE_BUSY: database is locked' }],
  ['Data Table', 'a value of the wrong type', 'restart', ofN8n('modules/data-table/errors/data-table-validation.error', "value 'x' does not match column type 'number'")],
  ['DeepL', '503', 'outage', http(503, { message: 'Service unavailable' })],
  ['Discord', '401 for a deleted webhook token', 'login', http(401, { message: 'Invalid Webhook Token', code: 50027 })],
  ['Drive', '403 userRateLimitExceeded', 'wait', google(403, 'userRateLimitExceeded', 'User rate limit exceeded.')],
  ['Drive', '403 dailyLimitExceeded', 'quota', google(403, 'dailyLimitExceeded', 'Daily Limit Exceeded')],
  ['Drive', '403 for a full storage', 'dead', google(403, 'storageQuotaExceeded', "The user's Drive storage quota has been exceeded.")],
  ['Drive', '404', 'dead', google(404, 'notFound', 'File not found: abc.')],
  ['FTP', '550 for a missing file', 'restart', ftp('RNFR', '550 No such file or directory')],
  ['FTP', 'a stopped server', 'outage', STOPPED],
  ['FTP', '530 for a wrong password', 'login', ftp('PASS', '530 Login incorrect.')],
  ['GitHub', '403 with Retry-After', 'wait', http(403, { message: 'You have exceeded a secondary rate limit.' }, after(60)), 60],
  ['Gmail', '403 for queries per minute', 'wait', google(403, 'rateLimitExceeded', quotaOf('Queries', 'minute'))],
  ['Gmail', '403 for queries per day', 'quota', google(403, 'rateLimitExceeded', quotaOf('Queries', 'day'))],
  ['Gmail', '429 with the time at which it sends again', 'quota', google(429, 'rateLimitExceeded', `User-rate limit exceeded.  Retry after ${IN_FIVE_HOURS} (Mail sending)`), 5 * 3600],
  ['Gmail', 'a revoked grant', 'login', { kind: 'oauth', status: 400, body: { error: 'invalid_grant' } }],
  ['Gmail', 'the deletion of its OAuth client', 'login', { kind: 'oauth', status: 401, body: { error: 'deleted_client', error_description: 'The OAuth client was deleted.' } }],
  ['Gmail', 'an expired token without a refresh token', 'login', { kind: 'oauth', status: 400, body: {}, refreshToken: '' }],
  ['HTTP', 'a timeout', 'outage', { kind: 'silent' }],
  ['HTTP', 'a reset connection', 'outage', { kind: 'resets' }],
  ['HTTP', 'a response that is cut off', 'outage', { kind: 'cutsOff' }],
  ['HTTP', '429 with Retry-After', 'wait', http(429, { message: 'Slow down' }, after(120)), 120],
  ['HTTP', '403 with Retry-After', 'wait', http(403, { message: 'No' }, after(45)), 45],
  ['HTTP', '503 with Retry-After', 'wait', http(503, { message: 'Maintenance' }, after(300)), 300],
  ['HTTP', '401 without a credential', 'outage', http(401, { message: 'Unauthorized' })],
  ['HTTP', "Notion's 409", 'continue', http(409, { status: 409, code: 'conflict_error', message: 'Conflict occurred while saving. Please try again.' })],
  ['HTTP', "WhatsApp's 400 for its rate limit", 'wait', meta(130429, 'Rate limit hit')],
  ['HubSpot', '429 for the daily limit', 'quota', http(429, { status: 'error', message: 'You have reached your daily limit.', errorType: 'RATE_LIMIT', policyName: 'DAILY' })],
  ['HubSpot with OAuth', 'a refresh token that is rejected without an OAuth code', 'login', { kind: 'oauth', status: 400, body: { status: 'BAD_REFRESH_TOKEN', message: 'missing or unknown refresh token' } }],
  ['Linear', '400 with RATELIMITED', 'wait', http(400, { errors: [{ message: 'Slow down', extensions: { code: 'RATELIMITED' } }] })],
  ['MySQL', 'a stopped server', 'outage', STOPPED],
  ['MySQL', 'too many connections', 'outage', mysql('login', 1040, 'Too many connections')],
  ['MySQL', 'a wrong password', 'login', mysql('login', 1045, "Access denied for user 'u'@'localhost' (using password: YES)")],
  ['MySQL', 'a deadlock', 'continue', mysql('query', 1213, 'Deadlock found when trying to get lock; try restarting transaction')],
  ['MySQL', 'a lock timeout', 'continue', mysql('query', 1205, 'Lock wait timeout exceeded; try restarting transaction')],
  ['Notion', '429 with Retry-After', 'wait', http(429, { status: 429, code: 'rate_limited', message: 'You have been rate limited.' }, after(20)), 20],
  ['Notion', '409 for concurrent writes', 'continue', http(409, { status: 409, code: 'conflict_error', message: 'Conflict occurred while saving. Please try again.' })],
  ['Outlook', '429 with Retry-After', 'wait', http(429, { error: { code: 'ApplicationThrottled', message: 'Application is over its MailboxConcurrency limit.' } }, after(9)), 9],
  ['Outlook', 'an expired client secret', 'login', { kind: 'oauth', status: 401, body: { error: 'invalid_client', error_description: 'AADSTS7000222: The provided client secret keys are expired.' } }],
  ['Outlook', 'a new demand for a second factor', 'login', { kind: 'oauth', status: 400, body: { error: 'interaction_required', error_description: 'AADSTS50076' } }],
  ['Outlook', '503 from the token server', 'outage', { kind: 'oauth', status: 503, body: { error: 'temporarily_unavailable' } }],
  ['Outlook', '429 from the token server', 'wait', { kind: 'oauth', status: 429, body: { message: 'Slow down' } }],
  ['Postgres', 'a stopped server', 'outage', STOPPED],
  ['Postgres', 'a closed connection', 'outage', { kind: 'hangsUp' }],
  ['Postgres', 'too many clients', 'outage', postgres('login', '53300', 'sorry, too many clients already')],
  ['Postgres', 'only reserved connections', 'outage', postgres('login', '53300', 'remaining connection slots are reserved for roles with the SUPERUSER attribute')],
  ['Postgres', "Supabase's full pooler", 'outage', postgres('login', 'XX000', '(EMAXCONNSESSION) max clients reached in session mode')],
  ['Postgres', 'a replica after a failover', 'outage', postgres('query', '25006', 'cannot execute INSERT in a read-only transaction')],
  ['Postgres', 'a wrong password', 'login', postgres('login', '28P01', 'password authentication failed for user "u"')],
  ['Postgres', 'a deadlock', 'continue', postgres('query', '40P01', 'deadlock detected')],
  ['Postgres', 'a serialization failure', 'continue', postgres('query', '40001', 'could not serialize access due to concurrent update')],
  ['Postgres', 'a statement timeout', 'continue', postgres('query', '57014', 'canceling statement due to statement timeout')],
  ['Postgres', 'a value that is too long', 'restart', postgres('query', '22001', 'value too long for type character varying(20)')],
  ['Salesforce', '403 for the daily limit', 'quota', http(403, [{ errorCode: 'REQUEST_LIMIT_EXCEEDED', message: 'TotalRequests Limit exceeded.' }])],
  ['Salesforce', '400 for a locked row', 'continue', http(400, [{ errorCode: 'UNABLE_TO_LOCK_ROW', message: 'unable to obtain exclusive access to this record' }])],
  ['SES', '400 for the sending rate', 'wait', aws(400, 'Throttling', 'Maximum sending rate exceeded.')],
  ['SES', '400 for the daily quota', 'quota', aws(400, 'Throttling', 'Daily message quota exceeded.')],
  ['SES', '403 for a deleted key', 'login', aws(403, 'InvalidClientTokenId', 'The security token included in the request is invalid.')],
  ['Sheets', '429 for writes per minute', 'wait', googleRpc(429, 'RESOURCE_EXHAUSTED', quotaOf('Write requests', 'minute'))],
  ['Sheets', '403 without permission', 'dead', googleRpc(403, 'PERMISSION_DENIED', 'The caller does not have permission')],
  ['Sheets', '409 ABORTED', 'continue', googleRpc(409, 'ABORTED', 'The operation was aborted.')],
  ['Sheets', '503', 'outage', googleRpc(503, 'UNAVAILABLE', 'The service is currently unavailable.')],
  ['Sheets', 'an expired refresh token', 'login', { kind: 'oauth', status: 400, body: { error: 'invalid_grant', error_description: 'Token has been expired or revoked.' } }],
  ['Slack', '429 with Retry-After', 'wait', http(429, { ok: false, error: 'ratelimited' }, after(30)), 30],
  ['Slack', '200 with ratelimited', 'wait', http(200, { ok: false, error: 'ratelimited' })],
  ['Slack', '200 with invalid_auth', 'login', http(200, { ok: false, error: 'invalid_auth' })],
  ['Slack', '200 with service_unavailable', 'outage', http(200, { ok: false, error: 'service_unavailable' })],
  ['Slack', '200 with channel_not_found', 'restart', http(200, { ok: false, error: 'channel_not_found' })],
  ['SMTP', 'a stopped server', 'outage', STOPPED],
  ['SMTP', 'a closed connection', 'outage', { kind: 'hangsUp' }],
  ['SMTP', '421 at the greeting', 'outage', smtp('greeting', '421 4.7.0 Try again later, closing connection.')],
  ['SMTP', '454 for the sending rate', 'wait', smtp('DATA', '454 Throttling failure: Maximum sending rate exceeded.')],
  ['SMTP', '451 for a temporary failure', 'continue', smtp('RCPT', '451 4.3.0 Temporary lookup failure')],
  ['SMTP', '535 for a wrong password', 'login', smtp('AUTH', '535 5.7.8 Username and Password not accepted')],
  ['SMTP', '550 for an unknown recipient', 'restart', smtp('RCPT', '550 5.1.1 User unknown')],
  ['SMTP', '550 for the daily limit', 'quota', smtp('DATA', '550-5.4.5 Daily user sending limit exceeded.\r\n550 5.4.5 gsmtp')],
  ['Supabase', '504 for an exhausted pool', 'outage', http(504, { code: 'PGRST003', message: 'Timed out acquiring connection from connection pool.' })],
  ['Supabase', '409 for a duplicate key', 'restart', http(409, { code: '23505', message: 'duplicate key value violates unique constraint "answers_pkey"' })],
  ['Telegram', '429 with retry_after', 'wait', http(429, { ok: false, error_code: 429, description: 'Too Many Requests: retry after 35', parameters: { retry_after: 35 } }), 35],
  ['Telegram', '403 for a blocked bot', 'dead', http(403, { ok: false, error_code: 403, description: 'Forbidden: bot was blocked by the user' })],
  ['WhatsApp', '400 for its rate limit', 'wait', meta(130429, 'Rate limit hit')],
  ['WhatsApp', '400 for too many messages to one recipient', 'wait', meta(131056, 'Pair rate limit hit')],
  ['WhatsApp', '400 for an expired token', 'login', meta(190, 'Error validating access token')],
  ['WhatsApp', '400 for an invalid parameter', 'dead', meta(100, 'Invalid parameter')],
  ['Wise', '429 with Retry-After', 'wait', http(429, { message: 'Slow down' }, after(15)), 15],
  ['Workspace Admin', '403 userRateLimitExceeded', 'wait', google(403, 'userRateLimitExceeded', 'User rate limit exceeded.')],
  ['YouTube', '403 quotaExceeded', 'quota', google(403, 'quotaExceeded', 'The request cannot be completed because you have exceeded your quota.', { domain: 'youtube.quota' })],
];
