/**
 * The layers of the source tree, lowest first. A folder imports only from folders of lower levels, never from its own
 * level. Type imports count. docs/development/architecture.md says what each folder holds.
 */
export const LEVELS = {
  src: [
    ['core'],
    ['domain'],
    ['messages', 'telemetry'],
    ['rabbitmq', 'redis'],
    ['queues', 'payloads', 'rateLimiter', 'costs', 'callbacks'],
    ['dispatch', 'monitoring', 'conversations'],
    ['groups'],
    ['tasks'],
    ['deadLetters', 'metering', 'swarms'],
    ['actions'],
    ['consumer', 'server'],
    ['cli', 'compat'],
  ],
  nodes: [
    ['shared'],
    ['internals', 'legacy'],
    ['activation', 'executions'],
    ['metering'],
    ['AgentSwarm', 'AgentSwarmTrigger', 'AgentSwarmMonitorTrigger', 'RateLimitedChatModel'],
    ['RunInParallel'],
  ],
};

const rule = (name, from, to) => ({ name, severity: 'error', from, to });
const inFolders = (root, folders) => `^${root}/(${folders.join('|')})/`;

function layerRules([root, levels]) {
  const withoutLevel = { path: `^${root}/[^/]+/`, pathNot: inFolders(root, levels.flat()) };
  return [
    // `$1` is the importing folder itself.
    ...levels.map((folders, level) =>
      rule(
        `${root}-imports-only-lower-levels`,
        { path: inFolders(root, folders) },
        { path: `^${root}/`, pathNot: inFolders(root, ['$1', ...levels.slice(0, level).flat()]) },
      ),
    ),
    rule(`${root}-folder-needs-a-level`, withoutLevel, {}),
    rule(`${root}-folder-needs-a-level`, {}, withoutLevel),
  ];
}

export default {
  forbidden: [
    // Cycles are checked here because ESLint's rule for import cycles ignores `import type`.
    rule('no-import-cycles', {}, { circular: true }),
    ...Object.entries(LEVELS).flatMap(layerRules),
    rule(
      'undeclared-properties-stay-in-the-adapter',
      { pathNot: '^nodes/internals/' },
      { path: '^nodes/internals/context\\.ts$' },
    ),
    rule(
      'cli-does-not-import-the-dashboard',
      { path: '^src/cli/' },
      { path: '^src/server/dashboard/' },
    ),
    rule(
      'only-actions-write-the-audit-log',
      // The dashboard's screen reads the log, and `logAct` is a released export.
      { pathNot: '^src/(actions/|index\\.ts$|server/dashboard/auditLog\\.tsx$)' },
      { path: '^src/actions/auditLog\\.ts$' },
    ),
    rule(
      'consumer-subfolders-are-independent',
      { path: '^src/consumer/([^/]+)/' },
      { path: '^src/consumer/', pathNot: '^src/consumer/$1/' },
    ),
  ],
  options: { includeOnly: '^(src|nodes|credentials)/', tsPreCompilationDeps: true },
};
