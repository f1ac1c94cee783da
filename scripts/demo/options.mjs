/**
 * Parses the demo's command line. This happens before the Node version check, so the file must run on Node 12. See
 * start.mjs.
 */

/**
 * @typedef {{kind: 'url', url: string} | {kind: 'own'}} Place
 * @typedef {object} Options
 * @property {boolean} help
 * @property {boolean} once
 * @property {boolean} stay
 * @property {number} [documents]
 * @property {{apiKey: string, url: string, model?: string}} [provider] absent with the mock LLM
 * @property {{rabbitmq: Place, redis: Place}} servers
 * @property {string[]} notices one line for each exported variable that is ignored
 */

/** Flags that opt in to a real provider or an existing server, with the environment variable that each flag reads. */
const OPT_INS = {
  openai: { variable: 'OPENAI_API_KEY', otherwise: 'uses a mock LLM' },
  rabbitmq: { variable: 'RABBITMQ_URL', otherwise: 'starts its own RabbitMQ' },
  redis: { variable: 'REDIS_URL', otherwise: 'starts its own Redis' },
};
const FLAGS = ['once', 'stay', 'documents', ...Object.keys(OPT_INS), 'help'];

/** With the mock LLM there must be enough documents for the injected failures to occur before the swarm starts. */
const MIN_DOCUMENTS = 60;
const MAX_DOCUMENTS = 5000;

export const USAGE = `Usage: npm run demo -- [options]

Installs what is missing, starts n8n with the package, RabbitMQ and Redis, and summarises documents
with a local mock LLM. The mock has a rate limit, and some of its requests fail. A research swarm
runs at the same time, and n8n is killed halfway. At the end a table shows the results.

  --once               exit after the table; the default when the output is not a terminal
  --stay               keep n8n and the dashboard open after the table; the default in a terminal
  --documents <count>  ${MIN_DOCUMENTS} to ${MAX_DOCUMENTS}, default 100; with --openai 1 to ${MAX_DOCUMENTS}, default 25
  --openai             use OpenAI with OPENAI_API_KEY, which costs money; runs without the swarm,
                       the injected failures and the kill. OPENAI_BASE_URL selects another
                       OpenAI-compatible provider, OPENAI_MODEL the model
  --rabbitmq           use the server at RABBITMQ_URL instead of starting one
  --redis              use the server at REDIS_URL instead of starting one

These environment variables are ignored without their flag.
`;

/** @type {(flag: string) => string} */
const usageOf = (flag) => (flag === 'documents' ? '--documents <count>' : `--${flag}`);

/**
 * Throws if a flag was given without the `--` separator. npm then consumes the flag and only sets `npm_config_<flag>`.
 * That variable can also come from an .npmrc or the shell, so it is not accepted in place of the flag.
 *
 * @param {NodeJS.ProcessEnv} env
 */
function rejectFlagsTakenByNpm(env) {
  const taken = FLAGS.filter((flag) => env[`npm_config_${flag}`]);
  if (taken.length === 0) return;
  throw new Error(
    `npm passes options to the demo only after "--": npm run demo -- ${taken.map(usageOf).join(' ')}`,
  );
}

/**
 * Parses the arguments. Error messages never quote a value, because it could be an API key or a URL with a password.
 *
 * @param {string[]} args
 * @returns {Map<string, string | undefined>} the given flags with their values
 */
function parseFlags(args) {
  const flags = new Map();
  const known = `The options are ${FLAGS.map(usageOf).join(', ')}.`;
  const rest = args.map((arg) => (arg === '-h' ? '--help' : arg));
  while (rest.length > 0) {
    const [, dashes, flag, inline] = /^(--?)([^=]*)(?:=(.*))?$/s.exec(rest.shift()) || [];
    if (!dashes) throw new Error(`Unexpected argument. ${known}`);
    if (dashes !== '--' || !FLAGS.includes(flag)) {
      throw new Error(`Unknown option ${dashes}${flag}. ${known}`);
    }
    const valueFollows = inline === undefined && rest.length > 0 && !rest[0].startsWith('-');
    const value = valueFollows ? rest.shift() : inline;
    if (value !== undefined && flag !== 'documents') {
      const source = flag in OPT_INS ? `: it reads ${OPT_INS[flag].variable}` : '';
      throw new Error(`--${flag} takes no value${source}.`);
    }
    flags.set(flag, value);
  }
  return flags;
}

/** @type {(text: string | undefined, min: number) => number} */
function readDocuments(text, min) {
  const count = Number(text);
  if (Number.isInteger(count) && count >= min && count <= MAX_DOCUMENTS) return count;
  throw new Error(`--documents takes a whole number from ${min} to ${MAX_DOCUMENTS}.`);
}

/** @type {(env: NodeJS.ProcessEnv) => Options['provider']} */
function readProvider(env) {
  const url = env.OPENAI_BASE_URL || 'https://api.openai.com/v1';
  if (!/^https?:\/\/./i.test(url)) {
    throw new Error('OPENAI_BASE_URL must begin with http:// or https://');
  }
  return { apiKey: env.OPENAI_API_KEY, url, model: env.OPENAI_MODEL || undefined };
}

/**
 * @param {string[]} args
 * @param {NodeJS.ProcessEnv} env
 * @returns {Options}
 * @throws for an invalid argument, and for a flag whose variable is not set
 */
export function readOptions(args, env) {
  rejectFlagsTakenByNpm(env);
  const flags = parseFlags(args);
  if (flags.has('once') && flags.has('stay')) throw new Error('Use either --once or --stay.');
  const notices = [];
  for (const [flag, { variable, otherwise }] of Object.entries(OPT_INS)) {
    if (flags.has(flag) && !env[variable]) {
      throw new Error(`--${flag} needs the environment variable ${variable}, which is not set.`);
    }
    if (!flags.has(flag) && env[variable]) {
      notices.push(
        `${variable} is ignored; the demo ${otherwise}. To use it: npm run demo -- --${flag}`,
      );
    }
  }
  const place = (flag) =>
    flags.has(flag) ? { kind: 'url', url: env[OPT_INS[flag].variable] } : { kind: 'own' };
  const provider = flags.has('openai') ? readProvider(env) : undefined;
  return {
    help: flags.has('help'),
    once: flags.has('once'),
    stay: flags.has('stay'),
    documents: flags.has('documents')
      ? readDocuments(flags.get('documents'), provider ? 1 : MIN_DOCUMENTS)
      : undefined,
    provider,
    servers: { rabbitmq: place('rabbitmq'), redis: place('redis') },
    notices,
  };
}
