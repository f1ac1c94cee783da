/**
 * Measures how the cost of a task's journal grows with the length of a loop, in a real n8n in regular mode. Each pass
 * makes one write. The node after the loop fails once, so that a second attempt reads the journal and keeps every pass.
 *
 * For comparison, the same loop runs without a journal or a failure. n8n's own cost per pass grows with the loop too.
 *
 * Arguments: --passes 200 (the short loop; the long one has ten times as many) --rounds 3 --json (print only the result)
 */
import { cpuMsOf } from '../test/support/process/childProcess';
import { type OwnSwarmWorld, startSwarmWorld } from '../test/support/n8n/swarmWorld';
import { n8nVersion } from '../test/support/process/programs';
import { runMain } from '../test/support/process/runMain';
import { untilWithBackoff } from '../test/support/time/until';
import { Flow, readTask, startStage } from '../test/support/workflows/shapes';
import { core } from '../test/support/workflows/shapes/flow';
import { machine, readOptions, rounded } from './shared/benchmark';

const { say, json, passes, rounds } = readOptions({ passes: 200, rounds: 3 });

const LIMIT_MS = 900_000;
const FAILS_ONCE = 'fails-once';
const SIDES = { journal: 'last_write', no_journal: 'trigger' } as const;
type Side = keyof typeof SIDES;

async function publishLoop(world: OwnSwarmWorld, side: Side): Promise<void> {
  const stage = await startStage(world, side);
  const flow = new Flow(stage, '');
  const id = "{{ $('Trigger').first().json.task_id }}";
  flow.append(core('Split', 'splitOut', 1, { fieldToSplitOut: 'data.rows' }));
  flow.append(core('Loop', 'splitInBatches', 3));
  flow.branch('Loop', 1, flow.node.effect(`pass-${id}`));
  flow.connect({ to: 'Loop' });
  const end = flow.node.effect(side === 'journal' ? `${FAILS_ONCE}-${id}` : 'end');
  flow.branch('Loop', 0, { ...end, executeOnce: true });
  await flow.publish(
    flow.node.trigger(side, { retryFrom: SIDES[side], initialBackoffSeconds: 0.1 }),
  );
  await stage.provider.stop();
}

let tasks = 0;

/** Returns the CPU time of n8n and Redis for one task, in ms. */
async function runLoop(world: OwnSwarmWorld, side: Side, length: number): Promise<number> {
  const key = `task-${(tasks += 1)}`;
  const cpuMs = async () => {
    const info = await world.keys.client.info('cpu');
    const seconds = [...info.matchAll(/^used_cpu_(?:sys|user):([\d.]+)/gm)];
    const redis = seconds.reduce((sum, [, value]) => sum + 1000 * Number(value), 0);
    return redis + (await cpuMsOf(world.n8n.pid('main')));
  };
  const before = await cpuMs();
  const rows = Array.from({ length }, (_none, row) => row);
  await world.plain.publish(side, { task_id: key, intent: 'loop', data: { rows } });
  const isDone = async () => (await readTask(world, side, key))?.state === 'done';
  await untilWithBackoff(`${key} is done`, isDone, LIMIT_MS);
  const writes = world.witness.counts().get(`pass-${key}`);
  if (writes !== length) throw new Error(`${length} passes have made ${writes} writes`);
  return Math.round((await cpuMs()) - before);
}

const median = (values: number[]) =>
  values.sort((one, other) => one - other)[Math.floor(values.length / 2)] ?? NaN;

async function measure(world: OwnSwarmWorld, side: Side) {
  await publishLoop(world, side);
  // Let V8 optimise the code first, or the short loop would look more costly than it is.
  await runLoop(world, side, 2 * passes);
  const [short, long]: [number[], number[]] = [[], []];
  while (long.length < rounds) {
    short.push(await runLoop(world, side, passes));
    long.push(await runLoop(world, side, 10 * passes));
    say(`${side}: ${short.at(-1)} ms and ${long.at(-1)} ms`);
  }
  return {
    short_cpu_ms: median(short),
    long_cpu_ms: median(long),
    ratio: rounded(median(long) / median(short)),
  };
}

async function main(): Promise<void> {
  const answer = (key: string, count: number) =>
    key.startsWith(FAILS_ONCE) && count === 1 ? 503 : 200;
  const world = await startSwarmWorld({ mode: 'single', witness: { answer } });
  try {
    const result = {
      bench: 'loop',
      journal: await measure(world, 'journal'),
      no_journal: await measure(world, 'no_journal'),
      settings: { passes: [passes, 10 * passes], rounds, n8n: n8nVersion(), ...machine() },
    };
    console.log(JSON.stringify(result, undefined, json ? 0 : 2));
  } finally {
    await world.stop();
  }
}

runMain(main);
