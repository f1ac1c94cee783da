import { n8nCommunityNodesPlugin } from '@n8n/eslint-plugin-community-nodes';
import { defineConfig, globalIgnores } from 'eslint/config';
import n8nNodesBase from 'eslint-plugin-n8n-nodes-base';
import regexp from 'eslint-plugin-regexp';
import tseslint from 'typescript-eslint';

import { linearRegExp } from './scripts/lint/linearRegExp.mjs';
import { RACES } from './scripts/lint/testRules.mjs';

const community = n8nCommunityNodesPlugin.configs.recommendedWithoutN8nCloudSupport;

/** eslint-plugin-n8n-nodes-base ships only legacy (eslintrc) configs, so this wraps their rules in a flat config. */
const nodesBase = (name) => ({
  plugins: { 'n8n-nodes-base': n8nNodesBase },
  rules: n8nNodesBase.configs[name].rules,
});

/** Restricts the engine's imports: each client library may be used by one folder only, and n8n by none. */
const engineImports = (...allowed) => [
  'error',
  {
    paths: Object.entries({
      amqplib: 'rabbitmq',
      ioredis: 'redis',
      '@opentelemetry/api': 'telemetry',
    })
      .filter(([name]) => !allowed.includes(name))
      .map(([name, folder]) => ({ name, message: `Only src/base/${folder} imports ${name}.` })),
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

const RESTRICTED_EVERYWHERE = [
  { selector: 'ExportDefaultDeclaration', message: 'Export by name.' },
  { selector: 'ExportSpecifier[exported.name="default"]', message: 'Export by name.' },
];

/** Restricts the names of undocumented internals, given as patterns, to the folder of their adapter. */
const internals = (folder, names) => ({
  selector: `Identifier[name=/^(${names.join('|')})$/]`,
  message: `Use this internal through nodes/lib/${folder}.`,
});

const N8N_INTERNALS = [
  internals('n8nInternals', [
    'additionalData',
    'runExecutionData',
    'IRunExecutionData',
    'nodeExecutionStack',
    'executeData',
    'parentNode',
    '_streams',
  ]),
  {
    selector: 'MemberExpression[object.object.name="process"][object.property.name="env"]',
    message: "Read n8n's settings with n8nSetting.",
  },
];

const LANGCHAIN_INTERNALS = internals('langchain', [
  '_generate',
  '_stream[A-Z]\\w+',
  '_llmType',
  '_convert\\w+',
  'lc_\\w+',
  'clientConfig',
  'onFailedAttempt',
]);

/** The tests, and the tools that are built from their fixtures. */
const TEST_CODE = ['{test,bench}/**/*.ts', 'scripts/{fixtures,pictures}/*.ts'];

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
      'no-restricted-syntax': ['error', ...RESTRICTED_EVERYWHERE],
      'max-lines': ['error', { max: 500, skipBlankLines: true, skipComments: true }],
      '@typescript-eslint/consistent-type-imports': 'error',
      '@typescript-eslint/switch-exhaustiveness-check': [
        'error',
        { considerDefaultExhaustiveForUnions: true },
      ],
      // Allows omitting a field by destructuring: `const { secret: _dropped, ...rest } = all`.
      '@typescript-eslint/no-unused-vars': [
        'error',
        { varsIgnorePattern: '^_', argsIgnorePattern: '^_' },
      ],
      // Messages often interpolate numbers.
      '@typescript-eslint/restrict-template-expressions': ['error', { allowNumber: true }],
      // Off: shorthands such as `() => server.close()` and `return reply(404)` are clear enough.
      '@typescript-eslint/no-confusing-void-expression': 'off',
      // Off: data from RabbitMQ, users or n8n often lacks fields that its type declares, so the extra guards are
      // deliberate.
      '@typescript-eslint/no-unnecessary-condition': 'off',
      // Off: the rule flags every method that is destructured from an object. The methods that we destructure are
      // closures, and do not use `this`.
      '@typescript-eslint/unbound-method': 'off',
      // Off: `async` without `await` is used on purpose, to turn a synchronous throw into a rejected promise.
      '@typescript-eslint/require-await': 'off',
    },
  },
  {
    // Guard against slow regular expressions. The package runs on n8n's main thread, where one slow match blocks every
    // task and lease renewal.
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
    files: ['src/base/rabbitmq/**/*.ts'],
    rules: { 'no-restricted-imports': engineImports('amqplib') },
  },
  {
    files: ['src/base/redis/**/*.ts'],
    rules: { 'no-restricted-imports': engineImports('ioredis') },
  },
  {
    files: ['src/base/telemetry/**/*.ts'],
    rules: { 'no-restricted-imports': engineImports('@opentelemetry/api') },
  },
  {
    files: ['src/**/*.{ts,tsx}'],
    ignores: [
      'src/base/rabbitmq/**',
      'src/engine/consumer/settlement/settle.ts',
      'src/engine/deadLetters/**',
    ],
    rules: {
      'no-restricted-syntax': [
        'error',
        ...RESTRICTED_EVERYWHERE,
        calls(
          '/^(ack|ackAll)$/',
          'Deliveries are acked in src/engine/consumer/settlement/settle.ts.',
        ),
        calls(
          '/^(nack|nackAll|requeueSome)$/',
          'A nack counts toward the delivery limit and requeues at once.',
        ),
      ],
    },
  },
  {
    files: ['src/**/*.{ts,tsx}'],
    ignores: ['src/base/redis/script.ts'],
    rules: {
      'no-restricted-properties': [
        'error',
        {
          object: 'redis',
          property: 'run',
          message: "Call the script's own run, with named inputs.",
        },
      ],
    },
  },
  {
    // The CLI writes to the terminal.
    files: ['src/cli/**/*.ts'],
    rules: { 'no-console': 'off' },
  },
  {
    files: TEST_CODE,
    rules: {
      // Off: Jest's matchers, such as expect.stringMatching(), are typed any.
      '@typescript-eslint/no-unsafe-assignment': 'off',
      '@typescript-eslint/no-unsafe-argument': 'off',
      'no-restricted-imports': [
        'error',
        {
          patterns: [
            {
              regex: '\\.\\./(test/)?(unit|integration|model|contract|e2e|repository)/',
              message: 'Share test code through test/support.',
            },
          ],
        },
      ],
    },
  },
  {
    files: ['test/**/*.ts'],
    // The fixtures implement the waits, and also run outside Jest.
    ignores: ['test/support/**'],
    rules: { 'no-restricted-syntax': ['error', ...RESTRICTED_EVERYWHERE, ...RACES] },
  },
  // Rules that need types take most of lint's time, so the gate applies them only to the source.
  process.env.AGENT_SWARM_GATE
    ? {
        files: TEST_CODE,
        extends: [tseslint.configs.disableTypeChecked],
        linterOptions: { reportUnusedDisableDirectives: 'off' },
      }
    : [],
  {
    files: ['{nodes,credentials}/**/*.ts'],
    rules: {
      'no-restricted-imports': [
        'error',
        { patterns: [{ regex: '/src($|/(?!internal$))', message: 'Import from src/internal.' }] },
      ],
    },
  },
  {
    files: ['nodes/**/*.ts'],
    extends: [community, nodesBase('nodes')],
    rules: {
      // Off: the engine throws its own error classes, which nodes/lib/forms/errors.ts converts to n8n's node errors.
      '@n8n/community-nodes/require-node-api-error': 'off',
      // Off: the rule expects the icon in the node class, but ours is in description.ts.
      // test/repository/package.test.ts checks the icon files.
      '@n8n/community-nodes/icon-validation': 'off',
      // Off: the rule does not recognise defaults imported from the engine, and `INodeProperties` requires a default
      // anyway.
      'n8n-nodes-base/node-param-default-missing': 'off',
      // Off: these rules require `['main']`, while @n8n/community-nodes/node-connection-type-literal requires
      // `NodeConnectionTypes`.
      'n8n-nodes-base/node-class-description-inputs-wrong-regular-node': 'off',
      'n8n-nodes-base/node-class-description-outputs-wrong': 'off',
    },
  },
  {
    files: ['nodes/**/*.ts'],
    rules: {
      'no-restricted-syntax': [
        'error',
        ...RESTRICTED_EVERYWHERE,
        ...N8N_INTERNALS,
        LANGCHAIN_INTERNALS,
      ],
    },
  },
  {
    files: ['nodes/lib/n8nInternals/**/*.ts'],
    rules: { 'no-restricted-syntax': ['error', ...RESTRICTED_EVERYWHERE, LANGCHAIN_INTERNALS] },
  },
  {
    files: ['nodes/lib/langchain/**/*.ts'],
    rules: { 'no-restricted-syntax': ['error', ...RESTRICTED_EVERYWHERE, ...N8N_INTERNALS] },
  },
  {
    files: ['nodes/**/*.ts'],
    ignores: ['nodes/lib/forms/versions.ts'],
    rules: {
      'no-restricted-properties': [
        'error',
        {
          property: 'typeVersion',
          message:
            'Name the difference in nodes/lib/forms/versions.ts, and read it with behaviourOf.',
        },
      ],
    },
  },
  {
    files: ['nodes/*/description.ts'],
    rules: {
      // Off: the rule expects the node description in X.node.ts, but ours is in description.ts.
      'n8n-nodes-base/node-filename-against-convention': 'off',
      // Off: crashes unless each credential is an object literal. cred-class-field-name-unsuffixed checks the same names.
      'n8n-nodes-base/node-class-description-credentials-name-unsuffixed': 'off',
    },
  },
  {
    files: ['credentials/**/*.ts'],
    extends: [community, nodesBase('credentials')],
    rules: {
      // Off: the rule expects `testedBy` in X.node.ts, but ours is in description.ts.
      '@n8n/community-nodes/credential-test-required': 'off',
      // Off: the rule requires "API" in the display name, but these credentials are for RabbitMQ and Redis.
      'n8n-nodes-base/cred-class-field-display-name-missing-api': 'off',
      // Off: the rule is meant for n8n's own repository, where `documentationUrl` is a slug. Community nodes need a
      // full URL, which cred-class-field-documentation-url-not-http-url checks.
      'n8n-nodes-base/cred-class-field-documentation-url-miscased': 'off',
      // Off: the rule does not recognise URLs built from the repository URL. test/unit/credentials checks those URLs.
      'n8n-nodes-base/cred-class-field-documentation-url-missing': 'off',
    },
  },
  {
    files: ['package.json'],
    extends: [community, nodesBase('community')],
    languageOptions: {
      // Parse JSON with the TypeScript parser, because both plugins expect that parser's syntax tree.
      parser: tseslint.parser,
      parserOptions: { extraFileExtensions: ['.json'] },
    },
    rules: {
      // Off: the package needs RabbitMQ and Redis clients, and n8n provides none to community nodes.
      '@n8n/community-nodes/no-runtime-dependencies': 'off',
      // Off: `overrides` applies only to this checkout, and is removed from the published package.
      '@n8n/community-nodes/no-overrides-field': 'off',
      // Off: `prepare` builds the package when it is installed from git. The published package has no scripts.
      '@n8n/community-nodes/no-forbidden-lifecycle-scripts': 'off',
      // Off: the package has no website, and the registry shows its README.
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
    // These files must parse on old Node versions, so that they can report the unsupported version. See
    // scripts/setup/start.mjs.
    files: ['scripts/{test,demo}.mjs', 'scripts/setup/{start,nodeRelease}.mjs'],
    languageOptions: { ecmaVersion: 2020 },
    rules: {
      'no-restricted-syntax': [
        'error',
        { selector: 'ChainExpression', message: 'Node 12 does not support this syntax.' },
        {
          selector: 'LogicalExpression[operator="??"]',
          message: 'Node 12 does not support this syntax.',
        },
      ],
    },
  },
);
