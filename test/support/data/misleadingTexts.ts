import * as fc from 'fast-check';

/** Phrases that decide a retry when a server says them, and that a support ticket or a log line may contain. */
export const MISLEADING_PHRASES = [
  ...['HTTP 404', 'HTTP 429', 'status code 503', 'HTTP/1.1 401', '429 Too Many Requests'],
  ...['too many requests', 'Rate limit exceeded', 'Request was throttled', 'overloaded'],
  ...['retry after 3600', 'Please try again in 20 minutes', 'resets at 2099-01-01T00:00:00Z'],
  ...['connection error', 'socket hang up', 'ECONNREFUSED', 'ECONNRESET', 'ETIMEDOUT'],
  ...['connect ECONNREFUSED 10.0.0.1:5432', 'getaddrinfo ENOTFOUND db', 'Connection refused'],
  ...['Your credit balance is too low', 'You are out of credits', 'Request too large'],
  ...['insufficient_quota', 'rate_limit_exceeded', 'invalid_grant', 'conflict_error'],
  ...['deadlock detected', 'password authentication failed', 'too many clients'],
  ...["Quota exceeded for quota metric 'Queries' and limit 'Queries per day'", 'requests per day'],
  ...['Error: 421 4.7.0 Try again later', 'All configured authentication methods failed'],
  ...['No session ID found', 'failed, and nothing is connected to the Failed output of'],
  ...['The service is receiving too many requests from you', 'The order was canceled'],
];

const around = fc.constantFrom(
  ...['', '', 'The page shows ', 'It says "', "I can't log in.\n", 'Fehler in Köln: ', '1. '],
);

/** Generates the text of a task that contains one or two such phrases. */
export const misleadingText: fc.Arbitrary<string> = fc
  .tuple(
    around,
    fc.array(fc.constantFrom(...MISLEADING_PHRASES), { minLength: 1, maxLength: 2 }),
    fc.constantFrom('', '', '.', '" again', ' & <nothing> works', '\nPlease help'),
  )
  .map(([before, phrases, after]) => before + phrases.join(', then ') + after);
