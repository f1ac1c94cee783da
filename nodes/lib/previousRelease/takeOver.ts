import { basename, join, sep } from 'node:path';

/*
 * Lets a process that runs release 1.3.0 continue until its restart, after this release was installed over it. n8n
 * loads a node's file on first use, so that process may now load a file of this release. Each such file imports this
 * module first, which must therefore import nothing from the package.
 *
 * The two releases must not share an execution: each would meter its LLM requests, so that they would be recorded
 * twice. Executions that 1.3.0 already meters therefore stay with its nodes, and all others get those of this release.
 * In any other process, this module does nothing.
 *
 * @compat 1.3.0 peer
 */

type NodeMethod = (this: object, ...args: unknown[]) => unknown;
type NodeExports = Record<string, { prototype: Record<string, NodeMethod | undefined> }>;

const DIST = join(__dirname, '..', '..', '..');

const cached = (file: string): NodeJS.Module | undefined => require.cache[join(DIST, file)];

function takeOver(): void {
  const earlier = Object.values(require.cache).filter(
    (module): module is NodeJS.Module =>
      module?.loaded === true && module.id.startsWith(DIST + sep),
  );
  // Detect a running 1.3.0: all its nodes and hooks load files from `nodes/internals`, which this release lacks.
  if (!earlier.some(({ id }) => id.startsWith(join(DIST, 'nodes/internals/')))) return;

  const callerMeters = cached('nodes/metering/callerMeters.js');
  const metering = cached('nodes/metering/meterExecution.js')?.exports as
    { meterOf(context: object): unknown } | undefined;
  // Remove the modules of 1.3.0 from Node's cache. Both releases have paths such as `src/internal`, for which `require`
  // would otherwise return the code of 1.3.0 to the files of this release.
  for (const { id } of earlier) Reflect.deleteProperty(require.cache, id);
  // Share `callerMeters` between the releases. The execution hook of 1.3.0 stays installed, and looks there for the
  // meter that a sub-workflow inherits from its caller.
  if (callerMeters) require.cache[join(DIST, 'nodes/lib/metering/callerMeters.js')] = callerMeters;
  for (const node of earlier.filter(({ id }) => id.endsWith('.node.js'))) {
    redirect(node, (context) => metering?.meterOf(context) !== undefined);
  }
}

/** Makes a node that n8n has already loaded run the code of this release, unless `stays` is true for the execution. */
function redirect({ id, exports }: NodeJS.Module, stays: (context: object) => boolean): void {
  const prototypeIn = (from: unknown) =>
    (from as NodeExports)[basename(id, '.node.js')]?.prototype ?? {};
  const prototype = prototypeIn(exports);
  for (const name of ['execute', 'supplyData']) {
    const earlier = prototype[name];
    if (!earlier) continue;
    prototype[name] = function (...args) {
      // eslint-disable-next-line @typescript-eslint/no-require-imports -- the same path now has this release
      return (stays(this) ? earlier : prototypeIn(require(id))[name])?.apply(this, args);
    };
  }
}

takeOver();
