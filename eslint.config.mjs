import { n8nCommunityNodesPlugin } from '@n8n/eslint-plugin-community-nodes';
import { defineConfig, globalIgnores } from 'eslint/config';
import n8nNodesBase from 'eslint-plugin-n8n-nodes-base';
import regexp from 'eslint-plugin-regexp';
import tseslint from 'typescript-eslint';

import { linearRegExp } from './scripts/lint/linearRegExp.mjs';

const community = n8nCommunityNodesPlugin.configs.recommendedWithoutN8nCloudSupport;

/** eslint-plugin-n8n-nodes-base still ships configs of the old shape: only their rules can be taken over. */
const nodesBase = (name) => ({
  plugins: { 'n8n-nodes-base': n8nNodesBase },
  rules: n8nNodesBase.configs[name].rules,
});

/** One folder of the engine speaks to each server, and none to n8n. */
const engineImports = (...allowed) => [
  'error',
  {
    paths: Object.entries({
      amqplib: 'rabbitmq',
      ioredis: 'redis',
      '@opentelemetry/api': 'telemetry',
    })
      .filter(([name]) => !allowed.includes(name))
      .map(([name, folder]) => ({ name, message: `Only src/${folder} imports ${name}.` })),
    patterns: [
      {
        group: ['n8n-*', '@n8n/*', '**/nodes/**', '**/credentials/**'],
        message: 'The engine does not depend on n8n.',
      },
    ],
  },
];

const calls = (name, message) => ({
  selector: `:not(Property[key.name="ack"] > ArrowFunctionExpression) > CallExpression[callee.property.name=${name}]`,
  message,
});

const NO_DEFAULT_EXPORT = [
  { selector: 'ExportDefaultDeclaration', message: 'Export by name.' },
  { selector: 'ExportSpecifier[exported.name="default"]', message: 'Export by name.' },
];

/** Patterns for the names through which undeclared internals of n8n and LangChain are reached. */
const INTERNALS = [
  ...[
    'additionalData',
    'runExecutionData',
    'IRunExecutionData',
    'nodeExecutionStack',
    'executeData',
    'parentNode',
  ],
  ...[
    '_generate',
    '_stream\\w+',
    '_llmType',
    '_convert\\w+',
    'lc_\\w+',
    'clientConfig',
    'onFailedAttempt',
  ],
];

export default defineConfig(
  globalIgnores(['dist/', 'coverage/']),
  {
    files: ['**/*.{ts,tsx}'],
    extends: [tseslint.configs.strictTypeChecked],
    languageOptions: {
      parserOptions: { project: './tsconfig.json', tsconfigRootDir: import.meta.dirname },
    },
    rules: {
      eqeqeq: ['error', 'always', { null: 'ignore' }],
      'no-restricted-syntax': ['error', ...NO_DEFAULT_EXPORT],
      'max-lines': ['error', { max: 500, skipBlankLines: true, skipComments: true }],
      '@typescript-eslint/consistent-type-imports': 'error',
      '@typescript-eslint/switch-exhaustiveness-check': [
        'error',
        { considerDefaultExhaustiveForUnions: true },
      ],
      // `const { secret: _dropped, ...rest } = all` is how a field is left out.
      '@typescript-eslint/no-unused-vars': [
        'error',
        { varsIgnorePattern: '^_', argsIgnorePattern: '^_' },
      ],
      // Numbers in messages are what templates are for.
      '@typescript-eslint/restrict-template-expressions': ['error', { allowNumber: true }],
      // Off: `() => server.close()` and `return reply(404)` say in one line what happens and that it is the end.
      '@typescript-eslint/no-confusing-void-expression': 'off',
      // Off: what comes from a broker, a person or n8n is often less complete than its type says; guards against that are wanted.
      '@typescript-eslint/no-unnecessary-condition': 'off',
      // Off: interfaces write functions as methods, and what is taken apart here are objects made of closures.
      '@typescript-eslint/unbound-method': 'off',
      // Off: `async` without `await` turns a throw into a rejection, which is what a caller of a promise expects.
      '@typescript-eslint/require-await': 'off',
    },
  },
  {
    // The package runs on n8n's main thread, where one slow match stops every task and every lease renewal.
    files: ['{src,nodes,credentials}/**/*.{ts,tsx,js}'],
    plugins: { regexp, local: { rules: { 'linear-regexp': linearRegExp } } },
    rules: {
      'regexp/no-super-linear-backtracking': ['error', { report: 'potential' }],
      'regexp/no-super-linear-move': [
        'error',
        { report: 'potential', ignoreSticky: false, ignorePartial: false },
      ],
      'local/linear-regexp': 'error',
    },
  },
  {
    files: ['src/**/*.{ts,tsx}'],
    rules: { 'no-console': 'error', 'no-restricted-imports': engineImports() },
  },
  {
    files: ['src/rabbitmq/**/*.ts'],
    rules: { 'no-restricted-imports': engineImports('amqplib') },
  },
  {
    files: ['src/redis/**/*.ts'],
    rules: { 'no-restricted-imports': engineImports('ioredis') },
  },
  {
    files: ['src/telemetry/**/*.ts'],
    rules: { 'no-restricted-imports': engineImports('@opentelemetry/api') },
  },
  {
    files: ['src/**/*.{ts,tsx}'],
    ignores: ['src/rabbitmq/**', 'src/consumer/settlement/settle.ts', 'src/deadLetters/**'],
    rules: {
      'no-restricted-syntax': [
        'error',
        calls('/^(ack|ackAll)$/', 'Deliveries are acked in src/consumer/settlement/settle.ts.'),
        calls(
          '/^(nack|nackAll|requeueSome)$/',
          'A nack counts toward the delivery limit and requeues at once.',
        ),
      ],
    },
  },
  {
    // The program for operators speaks on the terminal.
    files: ['src/cli/**/*.ts'],
    rules: { 'no-console': 'off' },
  },
  {
    files: ['test/**/*.ts'],
    rules: {
      // Off: Jest's matchers, such as expect.stringMatching(), are typed any.
      '@typescript-eslint/no-unsafe-assignment': 'off',
      '@typescript-eslint/no-unsafe-argument': 'off',
    },
  },
  {
    files: ['nodes/**/*.ts'],
    extends: [community, nodesBase('nodes')],
    rules: {
      'no-restricted-imports': [
        'error',
        { patterns: [{ group: ['**/src/*/**'], message: 'Import from src/index.' }] },
      ],
      // Off: the engine throws errors of its own; nodes/shared/errors.ts turns them into node errors, in one place.
      '@n8n/community-nodes/require-node-api-error': 'off',
      // Off: looks for an icon inside of the class; ours stands in description.ts, and test/integration/package.test.ts looks at the files.
      '@n8n/community-nodes/icon-validation': 'off',
      // Off: does not see defaults that are taken from the engine; the type INodeProperties asks for one anyway.
      'n8n-nodes-base/node-param-default-missing': 'off',
      // Off: want ['main'], where @n8n/community-nodes/node-connection-type-literal wants NodeConnectionTypes.
      'n8n-nodes-base/node-class-description-inputs-wrong-regular-node': 'off',
      'n8n-nodes-base/node-class-description-outputs-wrong': 'off',
    },
  },
  {
    files: ['nodes/**/*.ts'],
    ignores: ['nodes/internals/**'],
    rules: {
      'no-restricted-syntax': [
        'error',
        ...NO_DEFAULT_EXPORT,
        {
          selector: `Identifier[name=/^(${INTERNALS.join('|')})$/]`,
          message: 'Use internals of n8n and LangChain through nodes/internals.',
        },
        {
          selector: 'MemberExpression[object.object.name="process"][object.property.name="env"]',
          message: "Read n8n's settings with n8nSetting.",
        },
      ],
    },
  },
  {
    files: ['nodes/*/description.ts'],
    rules: {
      // Off: expects the description in X.node.ts, which here is glue alone.
      'n8n-nodes-base/node-filename-against-convention': 'off',
      // Off: crashes unless each credential is an object literal. cred-class-field-name-unsuffixed checks the same names.
      'n8n-nodes-base/node-class-description-credentials-name-unsuffixed': 'off',
    },
  },
  {
    files: ['credentials/**/*.ts'],
    extends: [community, nodesBase('credentials')],
    rules: {
      // Off: looks for `testedBy` inside of X.node.ts; ours stands in description.ts.
      '@n8n/community-nodes/credential-test-required': 'off',
      // Off: the names a person reads are "Agent Swarm RabbitMQ" and "Agent Swarm Redis"; neither is an API.
      'n8n-nodes-base/cred-class-field-display-name-missing-api': 'off',
      // Off: for n8n's own repository, where the field is a slug; here cred-class-field-documentation-url-not-http-url holds.
      'n8n-nodes-base/cred-class-field-documentation-url-miscased': 'off',
      // Off: does not see addresses that are made from that of the repository; test/unit/credentials looks at them.
      'n8n-nodes-base/cred-class-field-documentation-url-missing': 'off',
    },
  },
  {
    files: ['package.json'],
    extends: [community, nodesBase('community')],
    languageOptions: {
      // Both plugins read JSON as the expression that this parser makes of it.
      parser: tseslint.parser,
      parserOptions: { extraFileExtensions: ['.json'] },
    },
    rules: {
      // Off: a queue and a store cannot be spoken to without their clients, and n8n brings none that a pack may use.
      '@n8n/community-nodes/no-runtime-dependencies': 'off',
      // Off: they hold in this checkout alone. The published package has none.
      '@n8n/community-nodes/no-overrides-field': 'off',
      // Off: `prepare` builds the pack for those who install it from git. The published package has no scripts.
      '@n8n/community-nodes/no-forbidden-lifecycle-scripts': 'off',
      // Off: the package has no address of its own; the registry shows its README.
      '@n8n/community-nodes/require-homepage': 'off',
    },
  },
  {
    files: ['**/*.{js,cjs,mjs}'],
    languageOptions: { ecmaVersion: 2024 },
    rules: {
      eqeqeq: ['error', 'always', { null: 'ignore' }],
      'no-unused-vars': 'error',
      'prefer-const': 'error',
    },
  },
  {
    // Read by a Node that is too old for the rest, and says so: scripts/setup/start.mjs.
    files: ['scripts/{test,demo}.mjs', 'scripts/setup/{start,nodeRelease}.mjs'],
    languageOptions: { ecmaVersion: 2020 },
    rules: {
      'no-restricted-syntax': [
        'error',
        { selector: 'ChainExpression', message: 'Node 12 does not know it.' },
        { selector: 'LogicalExpression[operator="??"]', message: 'Node 12 does not know it.' },
      ],
    },
  },
);
