/** The documents on which the rules in `rules.ts` are based. */
export const SOURCE = {
  own: 'this package',
  n8n: "the source of n8n's errors and nodes",
  drivers: "the source of the servers, and of the drivers that n8n's nodes use",
  node: 'https://nodejs.org/api/errors.html#common-system-errors',

  http: 'https://www.rfc-editor.org/rfc/rfc9110#section-15',
  http429: 'https://www.rfc-editor.org/rfc/rfc6585#section-4',
  webdav: 'https://www.rfc-editor.org/rfc/rfc4918#section-11.3',
  oauth: 'https://www.rfc-editor.org/rfc/rfc6749#section-5.2',
  smtp: 'https://www.rfc-editor.org/rfc/rfc5321#section-4.2',
  smtpAuth: 'https://www.rfc-editor.org/rfc/rfc4954#section-6',
  ftp: 'https://www.rfc-editor.org/rfc/rfc959#section-4.2',

  postgres: 'https://www.postgresql.org/docs/current/errcodes-appendix.html',
  mysql: 'https://dev.mysql.com/doc/mysql-errors/8.4/en/server-error-reference.html',
  sqlite: 'https://www.sqlite.org/rescode.html',

  anthropic: 'https://platform.claude.com/docs/en/api/errors',
  bedrock:
    'https://docs.aws.amazon.com/bedrock/latest/userguide/troubleshooting-api-error-codes.html',
  deepseek: 'https://api-docs.deepseek.com/quick_start/error_codes',
  gemini: 'https://ai.google.dev/gemini-api/docs/rate-limits',
  geminiErrors: 'https://ai.google.dev/gemini-api/docs/troubleshooting',
  litellm: 'https://docs.litellm.ai/docs/proxy/users',
  openai: 'https://developers.openai.com/api/docs/guides/error-codes',
  openrouter: 'https://openrouter.ai/docs/api-reference/errors',

  aws: 'https://docs.aws.amazon.com/STS/latest/APIReference/CommonErrors.html',
  github: 'https://docs.github.com/en/rest/using-the-rest-api/rate-limits-for-the-rest-api',
  gmail: 'https://developers.google.com/workspace/gmail/api/guides/handle-errors',
  gmailSmtp: 'https://support.google.com/a/answer/3726730',
  googleErrors: 'https://google.aip.dev/193',
  googleQuota: 'https://cloud.google.com/docs/quotas/overview',
  hubspot: 'https://developers.hubspot.com/docs/api/usage-details',
  notion: 'https://developers.notion.com/reference/status-codes',
  salesforce:
    'https://developer.salesforce.com/docs/atlas.en-us.api.meta/api/sforce_api_calls_concepts_core_data_objects.htm',
  ses: 'https://docs.aws.amazon.com/ses/latest/dg/troubleshoot-smtp.html',
  slack: 'https://docs.slack.dev/reference/methods/chat.postMessage#errors',
  whatsapp:
    'https://developers.facebook.com/documentation/business-messaging/whatsapp/support/error-codes',
} as const;
