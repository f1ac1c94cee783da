import {
  startProvider,
  summarise,
  type LlmRequest,
  type Fault,
  type Provider,
} from '../../test/support/provider';

/**
 * The limit of the mock LLM, which nobody types into n8n. It accepts a tenth of it at once. Every machine that can run
 * n8n could make more calls.
 */
export const REQUESTS_PER_MINUTE = 180;
export const AT_ONCE = 0.1;

const AS_A_SMALL_MODEL = {
  countsAs: 'openai' as const,
  requestsPerMinute: REQUESTS_PER_MINUTE,
  bucket: AT_ONCE,
  latencyMs: 300,
  tokensPerSecond: 100,
  jitter: 0.3,
};

/**
 * Numbers of the calls that fail. All of them are for documents, because the swarm starts later. Calls that are
 * rejected permanently come first, so that none of them is the retry of a failed call.
 */
const REFUSED = [4, 8, 12];
const FAILED = { status500: [15, 24], status503: [21], cut: [18, 27] };

export const REFUSALS = REFUSED.length;
export const FAILURES = Object.values(FAILED).flat().length;

const FAULTS: Fault[] = [
  { kind: 'status', status: 400, calls: REFUSED },
  { kind: 'status', status: 500, calls: FAILED.status500 },
  { kind: 'status', status: 503, calls: FAILED.status503 },
  { kind: 'drop', at: 'answer', calls: FAILED.cut },
];

export interface StandIn extends Provider {
  /** Resolves with the first call for a source of the research swarm. */
  readonly researching: Promise<void>;
  /** The findings in each request for a report. */
  readonly reports: readonly Finding[][];
  /** New calls get no answer until `answerAgain`. */
  stopAnswering(): void;
  answerAgain(): void;
}

export interface Finding {
  readonly ref: string;
  readonly state: string;
  readonly result?: { readonly text: string };
}

/** A provider with the same limit and no faults. */
export const startLimitedProvider = (): Promise<Provider> => startProvider(AS_A_SMALL_MODEL);

export async function startStandIn(): Promise<StandIn> {
  const reports: Finding[][] = [];
  let begin = () => {};
  const researching = new Promise<void>((resolve) => (begin = resolve));
  const answer = ({ text }: LlmRequest): string => {
    const sources = /^Sources: (\[.*\])$/m.exec(text)?.[1];
    if (sources) return planOf(JSON.parse(sources) as string[]);
    const findings = /<document>\s*(\[.*\])\s*<\/document>/.exec(text)?.[1];
    if (findings && text.startsWith('Write a report')) {
      const found = JSON.parse(findings) as Finding[];
      reports.push(found);
      return found.map(({ result }) => `- ${result?.text}`).join('\n');
    }
    if (text.startsWith('Find out')) begin();
    return summarise(text);
  };
  const provider = await startProvider({ ...AS_A_SMALL_MODEL, faults: FAULTS, answer });
  return {
    ...provider,
    researching,
    reports,
    stopAnswering: () => provider.configure({ faults: [...FAULTS, { kind: 'hang' }] }),
    answerAgain: () => provider.configure({ faults: FAULTS }),
  };
}

/** Documents that the research swarm reads. Some of them answer two questions. */
export const SOURCES = 6;
const READ_TWICE = 2;
export const PARTS = SOURCES + READ_TWICE;

function planOf(sources: string[]): string {
  const nameOf = (ref: string) => decodeURIComponent(ref.slice(ref.lastIndexOf('/') + 1));
  const parts = (refs: string[], find: string) =>
    refs.map((ref) => ({ ref, data: { title: `${nameOf(ref)}: ${find}`, find } }));
  return JSON.stringify([
    ...parts(sources, 'what it is for'),
    ...parts(sources.slice(0, READ_TWICE), 'who needs it'),
  ]);
}
