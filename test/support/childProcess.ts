import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';

export interface ChildSpec {
  /** Its name in error messages. */
  name: string;
  command: string;
  args?: readonly string[];
  env?: NodeJS.ProcessEnv;
  cwd?: string;
  /** Keeps its standard input open until this process ends for any reason. Otherwise the input is empty. */
  holdsInput?: boolean;
}

export interface ChildExit {
  code: number | null;
  signal: NodeJS.Signals | null;
}

export interface Child {
  readonly pid: number;
  readonly exited: Promise<ChildExit>;
  isRunning(): boolean;
  /** The last lines of its standard output and standard error. */
  log(): string;
  waitForLine(pattern: RegExp, timeoutMs: number): Promise<string>;
  /** Polls until the process is ready. Fails at once when the process exits. */
  waitUntil(ready: () => Promise<boolean>, timeoutMs: number, what: string): Promise<void>;
  /** SIGTERM, then SIGKILL after `graceMs`. Safe to call more than once, and after the process has ended. */
  stop(graceMs?: number): Promise<ChildExit>;
  /** SIGKILL, like a crash. Resolves when the process and its children have ended. */
  killHard(): Promise<ChildExit>;
}

const KEPT_LINES = 400;
const running = new Set<number>();

// Servers must not outlive a crashed test run. On Linux the kernel ends them; this does it elsewhere.
process.on('exit', () => running.forEach((pid) => signal(-pid, 'SIGKILL')));

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch {
    // It has ended already.
  }
}

/**
 * Maximum wait for killed children to end, ms. Resources that they hold, such as shared memory, would keep the next
 * start from working.
 */
const GROUP_LIMIT_MS = 5000;

async function emptyGroup(pid: number): Promise<void> {
  const isThere = () => {
    try {
      return process.kill(-pid, 0);
    } catch {
      return false;
    }
  };
  const until = Date.now() + GROUP_LIMIT_MS;
  while (isThere() && Date.now() < until) await delay(10);
}

const SETPRIV = '/usr/bin/setpriv';
const dieWithParent = (command: string, args: readonly string[]): [string, string[]] =>
  process.platform === 'linux' && existsSync(SETPRIV)
    ? [SETPRIV, ['--pdeathsig', 'KILL', command, ...args]]
    : [command, [...args]];

export async function startChild(spec: ChildSpec): Promise<Child> {
  const [command, args] = dieWithParent(spec.command, spec.args ?? []);
  const child = spawn(command, args, {
    env: spec.env ?? process.env,
    cwd: spec.cwd,
    // A separate process group: Ctrl-C reaches only this process, which stops everything in order, and the whole group
    // can be killed.
    detached: true,
    stdio: 'pipe',
  });
  if (!spec.holdsInput) child.stdin.end();
  const lines: string[] = [];
  const listeners = new Set<(line: string) => void>();
  const read = (stream: Readable) =>
    createInterface({ input: stream }).on('line', (line) => {
      lines.push(line);
      if (lines.length > KEPT_LINES) lines.shift();
      listeners.forEach((listener) => listener(line));
    });
  read(child.stdout);
  read(child.stderr);

  let exit: ChildExit | undefined;
  const exited = new Promise<ChildExit>((resolve) => {
    child.once('exit', (code, signalName) => {
      exit = { code, signal: signalName };
      if (child.pid) {
        signal(-child.pid, 'SIGKILL');
        running.delete(child.pid);
      }
      resolve(exit);
    });
  });
  await new Promise<void>((resolve, reject) => {
    child.once('spawn', resolve);
    child.once('error', (cause) =>
      reject(new Error(`${spec.name} cannot be started: ${cause.message}`, { cause })),
    );
  });
  const pid = child.pid as number;
  running.add(pid);

  const log = () => lines.join('\n');
  const fault = (what: string) => new Error(`${spec.name} ${what}\n${log()}`);
  const ended = ({ code, signal: by }: ChildExit) => fault(`ended (${by ?? code})`);

  return {
    pid,
    exited,
    isRunning: () => exit === undefined,
    log,
    waitForLine: (pattern, timeoutMs) =>
      new Promise((resolve, reject) => {
        const known = lines.find((line) => pattern.test(line));
        if (known !== undefined) return resolve(known);
        const finish = (act: () => void) => {
          clearTimeout(timer);
          listeners.delete(look);
          act();
        };
        const look = (line: string) => pattern.test(line) && finish(() => resolve(line));
        const timer = setTimeout(
          () => finish(() => reject(fault(`did not write ${pattern} within ${timeoutMs} ms`))),
          timeoutMs,
        );
        listeners.add(look);
        void exited.then((how) => finish(() => reject(ended(how))));
      }),
    async waitUntil(ready, timeoutMs, what) {
      const deadline = Date.now() + timeoutMs;
      while (!(await ready().catch(() => false))) {
        if (exit) throw ended(exit);
        if (Date.now() > deadline) throw fault(`was not ${what} within ${timeoutMs} ms`);
        await delay(50);
      }
    },
    async stop(graceMs = 15_000) {
      if (exit) return exit;
      signal(pid, 'SIGTERM');
      const timer = setTimeout(() => signal(pid, 'SIGKILL'), graceMs);
      return await exited.finally(() => clearTimeout(timer));
    },
    async killHard() {
      if (!exit) signal(pid, 'SIGKILL');
      const how = await exited;
      await emptyGroup(pid);
      return how;
    },
  };
}

/** Peak of the memory of a process, MB. */
export async function peakMemory(pid: number): Promise<number> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8');
  return Math.round(Number(/VmHWM:\s+(\d+)/.exec(status)?.[1]) / 1024);
}

/**
 * CPU that a process or its main thread has used, ms.
 * Source: proc_pid_stat(5), fields 14 and 15; the name in field 2 may have blanks.
 */
export async function cpuMsOf(pid: number, thread?: 'main'): Promise<number> {
  const stat = await readFile(`/proc/${pid}${thread ? `/task/${pid}` : ''}/stat`, 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  // A clock tick of /proc is 10 ms on every Linux that Node runs on.
  return (Number(fields[11]) + Number(fields[12])) * 10;
}
