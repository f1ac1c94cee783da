/* The app nodes whose errors the contract tests read. The versions are among those of the oldest supported n8n. */

export interface AppNode {
  readonly type: string;
  readonly version: number;
  readonly credential?: string | undefined;
  /** `$URL` stands for the mock server. */
  readonly parameters: object;
}

const node = (type: string, version: number, credential: string | undefined, parameters: object) =>
  ({ type, version, credential, parameters }) satisfies AppNode;

const TEXT = '={{ $json.text }}';
const byId = (value: string) => ({ __rl: true, mode: 'id', value });
const columns = { mappingMode: 'autoMapInputData', value: {}, schema: [] };
const query = {
  operation: 'executeQuery',
  query: "=insert into tickets values ('{{ $json.text }}')",
};
const noAttribution = { appendAttribution: false };

export const APP_NODES = {
  Airtable: node('airtable', 2.1, 'airtableTokenApi', {
    operation: 'create',
    base: byId('app1'),
    table: byId('tbl1'),
    columns,
  }),
  Box: node('box', 1, 'boxOAuth2Api', { operation: 'download', fileId: '1' }),
  ClickUp: node('clickUp', 1, 'clickUpApi', { operation: 'delete', id: '1' }),
  Coda: node('coda', 1.1, 'codaApi', { operation: 'getRow', docId: 'd', tableId: 't', rowId: 'r' }),
  Code: node('code', 2, undefined, { jsCode: 'return []' }),
  'Data Table': node('dataTable', 1, undefined, { dataTableId: byId('t'), columns }),
  DeepL: node('deepL', 1, 'deepLApi', { text: TEXT, translateTo: 'DE' }),
  Discord: node('discord', 2, 'discordWebhookApi', { authentication: 'webhook', content: TEXT }),
  Drive: node('googleDrive', 3, 'googleDriveOAuth2Api', {
    operation: 'download',
    fileId: byId('abc'),
  }),
  FTP: node('ftp', 1, 'ftp', { operation: 'rename', oldPath: '/a', newPath: '/b' }),
  GitHub: node('github', 1.1, 'githubApi', {
    owner: byId('o'),
    repository: byId('r'),
    title: TEXT,
  }),
  Gmail: node('gmail', 2.1, 'gmailOAuth2', {
    sendTo: 'a@example.com',
    subject: 's',
    message: TEXT,
    options: noAttribution,
  }),
  GraphQL: node('graphql', 1.1, undefined, { endpoint: '$URL', query: '{ shop { name } }' }),
  HTTP: node('httpRequest', 4.3, undefined, { url: '$URL', options: { timeout: 2000 } }),
  HubSpot: node('hubspot', 2.1, 'hubspotAppToken', {
    authentication: 'appToken',
    email: 'a@example.com',
  }),
  'HubSpot with OAuth': node('hubspot', 2.1, 'hubspotOAuth2Api', {
    authentication: 'oAuth2',
    email: 'a@example.com',
  }),
  Linear: node('linear', 1.1, 'linearApi', { operation: 'get', issueId: '1' }),
  MySQL: node('mySql', 2.5, 'mySql', query),
  Notion: node('notion', 2.2, 'notionApi', { resource: 'user', operation: 'get', userId: 'u' }),
  Outlook: node('microsoftOutlook', 2, 'microsoftOutlookOAuth2Api', {
    toRecipients: 'a@example.com',
    subject: 's',
    bodyContent: TEXT,
  }),
  Postgres: node('postgres', 2.6, 'postgres', query),
  Salesforce: node('salesforce', 1, 'salesforceOAuth2Api', { company: 'c', lastname: TEXT }),
  SES: node('awsSes', 1, 'aws', {
    subject: 's',
    body: TEXT,
    fromEmail: 'a@example.com',
    toAddresses: ['b@example.com'],
  }),
  Sheets: node('googleSheets', 4.7, 'googleSheetsOAuth2Api', {
    operation: 'append',
    documentId: byId('abc'),
    sheetName: byId('0'),
    columns,
  }),
  Slack: node('slack', 2.3, 'slackApi', {
    select: 'channel',
    channelId: byId('C123'),
    text: TEXT,
    otherOptions: { includeLinkToWorkflow: false },
  }),
  SMTP: node('emailSend', 2.1, 'smtp', {
    fromEmail: 'a@example.com',
    toEmail: 'b@example.com',
    html: TEXT,
    options: noAttribution,
  }),
  'Stop and Error': node('stopAndError', 1, undefined, { errorMessage: TEXT }),
  Supabase: node('supabase', 1, 'supabaseApi', {
    tableId: 'answers',
    dataToSend: 'autoMapInputData',
  }),
  Telegram: node('telegram', 1.2, 'telegramApi', {
    chatId: '1',
    text: TEXT,
    additionalFields: noAttribution,
  }),
  WhatsApp: node('whatsApp', 1, 'whatsAppApi', {
    operation: 'send',
    phoneNumberId: '1',
    recipientPhoneNumber: '2',
    textBody: TEXT,
  }),
  Wise: node('wise', 1, 'wiseApi', { resource: 'profile', operation: 'getAll' }),
  'Workspace Admin': node('gSuiteAdmin', 1, 'gSuiteAdminOAuth2Api', {
    operation: 'delete',
    userId: byId('1'),
  }),
  YouTube: node('youTube', 1, 'youTubeOAuth2Api', {
    resource: 'video',
    operation: 'get',
    videoId: 'v',
  }),
};
