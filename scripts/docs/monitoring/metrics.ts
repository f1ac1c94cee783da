import { metricsText } from '../../../src/operations/monitoring/metrics';
import { PROBLEMS } from '../../../src/operations/monitoring/problems/catalog';
import { withGenerated } from '../generatedPart';
import { code, sentence, table } from '../markdown';
import { FULL_SNAPSHOT } from './fullSnapshot';

/** The tables of the page, in order. A metric goes into the first table that matches its name. */
const TABLES: readonly ((name: string) => boolean)[] = [
  (name) => Object.values(PROBLEMS).some(({ metric }) => metric?.name === name),
  (name) => /^(queue|tasks|callbacks|wait|run)_/.test(name),
  (name) => /^(rate_limit|tenant)_/.test(name),
  (name) => name.startsWith('model_'),
  (name) => name.startsWith('budget_'),
  () => true,
];

/** A metric's HELP line, its TYPE line, and the labels of its first sample. */
const METRIC = /^# HELP agent_swarm_(\w+) (.*)\n# TYPE \w+ (\w+)\n\w+\{(.*)\}/gm;

/** Returns the page on Prometheus metrics. Its tables are read from the exporter's real output. */
export function renderMetrics(): string {
  const prices = new Map(
    FULL_SNAPSHOT.rateLimits.map(({ name }) => [name, { input: 1, output: 1 }]),
  );
  const metrics = [...metricsText(FULL_SNAPSHOT, prices).matchAll(METRIC)].map(
    ([, name = '', help = '', type = '', sample = '']) => {
      const labels = (sample.match(/\w+(?==")/g) ?? []).filter((label) => label !== 'le');
      return {
        at: TABLES.findIndex((matches) => matches(name)),
        row: [code(name), type, labels.map(code).join(', '), sentence(help)],
      };
    },
  );
  const tables = TABLES.map((_matches, index) =>
    table(
      ['Metric', 'Type', 'Labels', 'Description'],
      metrics.filter(({ at }) => at === index).map(({ row }) => row),
    ),
  );
  return withGenerated('reference/operations/metrics.md', ...tables);
}
