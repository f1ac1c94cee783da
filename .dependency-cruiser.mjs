/**
 * The subfolders of each layered folder, lowest level first. A subfolder imports only from subfolders of lower levels:
 * never from its own level, nor from the files beside it. Type imports count. docs/development/architecture.md says what
 * each folder holds.
 */
export const LEVELS = {
  src: [['base'], ['llm'], ['engine'], ['operations'], ['server'], ['cli']],
  'src/base': [
    ['core'],
    ['jsonSchema'],
    ['domain'],
    ['failures', 'messages', 'telemetry'],
    ['rabbitmq', 'redis'],
  ],
  'src/llm': [
    ['providers', 'spending'],
    ['prices', 'rateLimiter', 'responseCache'],
    ['costReports'],
  ],
  'src/engine': [
    ['queues', 'payloads', 'callbacks', 'conversations'],
    ['dispatch'],
    ['groups'],
    ['tasks'],
    ['deadLetters', 'metering', 'reruns'],
    ['consumer'],
    ['preview'],
  ],
  'src/engine/tasks': [
    ['records'],
    ['lists', 'lookup', 'steps'],
    ['outcomes'],
    ['cancel', 'execution'],
    ['lifecycle'],
  ],
  'src/engine/consumer': [['setup', 'admission', 'settlement'], ['delivery'], ['session']],
  'src/operations': [['monitoring', 'swarmTree'], ['actions']],
  'src/server': [['intake', 'dashboard']],
  nodes: [
    ['lib'],
    ['AgentSwarm', 'AgentSwarmTrigger', 'AgentSwarmMonitorTrigger', 'RateLimitedChatModel'],
    ['RunInParallel'],
  ],
  'nodes/lib': [
    ['forms'],
    ['legacyForms', 'n8nInternals'],
    ['langchain', 'activation', 'files'],
    ['executions'],
    ['metering'],
    ['steps'],
    ['workerCheck'],
    ['startup'],
  ],
  'nodes/lib/n8nInternals': [
    ['access'],
    ['instance', 'runningExecution'],
    ['runData'],
    ['otherExecutions'],
    ['resuming'],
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
        'imports-only-lower-levels',
        { path: inFolders(root, folders) },
        { path: `^${root}/`, pathNot: inFolders(root, ['$1', ...levels.slice(0, level).flat()]) },
      ),
    ),
    rule('folder-needs-a-level', withoutLevel, {}),
    rule('folder-needs-a-level', {}, withoutLevel),
  ];
}

export default {
  forbidden: [
    // Cycles are checked here because ESLint's rule for import cycles ignores `import type`.
    rule('no-import-cycles', {}, { circular: true }),
    ...Object.entries(LEVELS).flatMap(layerRules),
    rule(
      'undeclared-properties-stay-in-the-adapter',
      { pathNot: '^nodes/lib/n8nInternals/' },
      { path: '^nodes/lib/n8nInternals/access/context\\.ts$' },
    ),
    rule(
      'cli-does-not-import-the-dashboard',
      { path: '^src/cli/' },
      { path: '^src/server/dashboard/' },
    ),
    rule(
      'only-actions-write-the-audit-log',
      // The dashboard's screen reads the log, and `logAct` is a released export.
      { pathNot: '^src/(operations/actions/|index\\.ts$|server/dashboard/auditLog\\.tsx$)' },
      { path: '^src/operations/actions/auditLog\\.ts$' },
    ),
  ],
  options: { includeOnly: '^(src|nodes|credentials)/', tsPreCompilationDeps: true },
};
