import { freemem, totalmem } from 'node:os';
import { type ELDHistogram, monitorEventLoopDelay, performance } from 'node:perf_hooks';
import { getHeapStatistics } from 'node:v8';

/** What this process is short of. A `busy` process still responds in time, but has no CPU time to spare. */
export type Strain = 'busy' | 'cpu' | 'memory';

const RESOLUTION_MS = 50;
/** `readStrain` reuses its result for this long, so that frequent callers do not measure too short an interval. */
const READING_MS = 1000;
/** From this mean delay of the event loop on, the editor and webhooks feel slow. */
const MAX_DELAY_MS = 200;
const MAX_UTILISATION = 0.85;
const MAX_HEAP_SHARE = 0.8;
const MAX_MEMORY_SHARE = 0.9;
/** RabbitMQ, Redis and the system can exhaust a small server's memory before n8n reaches `MAX_MEMORY_SHARE`. */
const MIN_FREE_BYTES = 256 * 2 ** 20;

let delays: ELDHistogram | undefined;
let utilisation = performance.eventLoopUtilization();
let reading: { readonly at: number; readonly strain: Strain | undefined } | undefined;

/** Returns what this process has been short of since the last reading. The first call starts the measurement. */
export function readStrain(): Strain | undefined {
  if (reading && performance.now() - reading.at < READING_MS) return reading.strain;
  const isSlow = takeMeanDelayMs() > MAX_DELAY_MS;
  const isBusy = takeUtilisation() > MAX_UTILISATION;
  const strain = isShortOfMemory() ? 'memory' : isSlow ? 'cpu' : isBusy ? 'busy' : undefined;
  reading = { at: performance.now(), strain };
  return strain;
}

function takeMeanDelayMs(): number {
  if (!delays) (delays = monitorEventLoopDelay({ resolution: RESOLUTION_MS })).enable();
  const ms = delays.count > 0 ? delays.mean / 1e6 - RESOLUTION_MS : 0;
  delays.reset();
  return ms;
}

function takeUtilisation(): number {
  const before = utilisation;
  utilisation = performance.eventLoopUtilization();
  return performance.eventLoopUtilization(utilisation, before).utilization;
}

function isShortOfMemory(): boolean {
  // On Linux, `freemem` includes the caches that the kernel can drop. On macOS it does not, and is often low.
  if (process.platform === 'linux' && freemem() < MIN_FREE_BYTES) return true;
  const { used_heap_size: used, heap_size_limit: heapLimit } = getHeapStatistics();
  // A container without a limit reports 0, or a huge number.
  const limit = Math.min(process.constrainedMemory() || Infinity, totalmem());
  return used > MAX_HEAP_SHARE * heapLimit || process.memoryUsage.rss() > MAX_MEMORY_SHARE * limit;
}
