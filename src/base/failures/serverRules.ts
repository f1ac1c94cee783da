import type { Rule } from './rule';
import { SOURCE } from './sources';

/** Matches the code with which a mail, FTP or database server has answered. Such an error has no HTTP status. */
export const SERVER_REPLY = /^(smtp|ftp|sqlstate|driver):/;

/** The rows of `RULES` for servers that do not speak HTTP. */
export const SERVER_RULES: readonly Rule[] = [
  {
    condition: 'rate_limited',
    ofService: true,
    code: /^smtp:5\.4\.5$/,
    daily: {},
    example: 'Gmail over SMTP 550 5.4.5',
    source: SOURCE.gmailSmtp,
  },
  {
    condition: 'rate_limited',
    ofService: true,
    code: /^(smtp:454|Throttling|LimitExceededException)$/,
    text: /daily message quota/i,
    daily: {},
    example: 'Amazon SES "Daily message quota exceeded"',
    source: SOURCE.ses,
  },
  {
    condition: 'rate_limited',
    ofService: true,
    code: /^smtp:4\d\d$/,
    text: /throttl|rate (limit|exceeded)|too many (messages|e?mails)/i,
    example:
      'SMTP 4xx for the sending rate, such as Amazon SES 454 "Maximum sending rate exceeded"',
    source: SOURCE.ses,
  },
  {
    condition: 'unavailable',
    ofService: true,
    code: /^smtp:(421|454)$/,
    example: 'SMTP 421 and 454',
    source: SOURCE.smtp,
  },
  {
    condition: 'transient',
    ofService: true,
    code: /^smtp:4\d\d$/,
    example: 'Any other SMTP 4xx',
    source: SOURCE.smtp,
  },
  {
    condition: 'unauthorized',
    ofService: true,
    code: /^smtp:53[045]$/,
    example: 'SMTP 530, 534 and 535',
    source: SOURCE.smtpAuth,
  },
  {
    condition: 'unavailable',
    ofService: true,
    code: /^ftp:421$/,
    example: 'FTP 421',
    source: SOURCE.ftp,
  },
  {
    condition: 'transient',
    ofService: true,
    code: /^ftp:4\d\d$/,
    example: 'Any other FTP 4xx',
    source: SOURCE.ftp,
  },
  {
    condition: 'unauthorized',
    ofService: true,
    code: /^ftp:530$/,
    example: 'FTP 530',
    source: SOURCE.ftp,
  },
  {
    condition: 'unavailable',
    ofService: true,
    code: /^sqlstate:(0800|53|57P0|25006)/,
    example: 'PostgreSQL that is out of connections, memory or disk space, restarting or read-only',
    source: SOURCE.postgres,
  },
  {
    condition: 'unavailable',
    ofService: true,
    statuses: [undefined],
    // The pooler reports its errors as XX000, which is also PostgreSQL's code for any internal error.
    text: /^(\(E[A-Z]+\) |MaxClientsInSessionMode: )?(max client(s| connections) reached|unable to check out connection from the pool)/i,
    example: 'Supabase\'s connection pooler "max clients reached"',
    source: SOURCE.drivers,
  },
  {
    condition: 'transient',
    ofService: true,
    code: /^sqlstate:(40001|40P01|55P03|57014)$/,
    example: 'A deadlock, serialization failure, lock timeout or statement timeout in PostgreSQL',
    source: SOURCE.postgres,
  },
  {
    condition: 'unauthorized',
    ofService: true,
    code: /^sqlstate:28/,
    example: 'A login that PostgreSQL rejects',
    source: SOURCE.postgres,
  },
  {
    condition: 'unavailable',
    ofService: true,
    code: /^driver:ER_(CON_COUNT_ERROR|TOO_MANY_USER_CONNECTIONS|USER_LIMIT_REACHED|SERVER_SHUTDOWN|OPTION_PREVENTS_STATEMENT)$/,
    example: 'MySQL that is out of connections, shutting down or read-only',
    source: SOURCE.mysql,
  },
  {
    condition: 'transient',
    ofService: true,
    code: /^driver:ER_(LOCK_DEADLOCK|LOCK_WAIT_TIMEOUT|QUERY_TIMEOUT)$/,
    example: 'A deadlock, lock timeout or query timeout in MySQL',
    source: SOURCE.mysql,
  },
  {
    condition: 'unauthorized',
    ofService: true,
    code: /^driver:ER_(ACCESS_DENIED_ERROR|DBACCESS_DENIED_ERROR|MUST_CHANGE_PASSWORD_LOGIN)$/,
    example: 'A login that MySQL rejects',
    source: SOURCE.mysql,
  },
  {
    condition: 'transient',
    ofService: true,
    code: /^driver:SQLITE_(BUSY|LOCKED)/,
    example: 'A locked SQLite database, as in a Data Table',
    source: SOURCE.sqlite,
  },
  {
    condition: 'ordinary',
    ofService: true,
    code: SERVER_REPLY,
    example: 'Any other reply of a mail, FTP or database server, whatever its text',
    source: SOURCE.own,
  },
];
