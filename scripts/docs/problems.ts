import { PROBLEM_TYPES, PROBLEMS } from '../../src/monitoring/problems/catalog';
import { withGenerated } from './generatedPart';
import { code, table } from './markdown';

/** Returns the page on monitoring, with its table of problems. */
export function renderMonitoring(): string {
  const rows = PROBLEM_TYPES.map((type) => {
    const { severity, description, alert, metric, doctor } = PROBLEMS[type];
    const ofAlert = alert?.unit ? `Yes: ${alert.unit.toLowerCase()}` : alert ? 'Yes' : 'No';
    const names = [metric?.name, doctor?.check].map((name) => (name ? code(name) : ''));
    return [code(type), severity, description, ofAlert, ...names];
  });
  const header = [
    'Problem',
    'Severity',
    'Present when',
    'Alert, and its `value`',
    'Metric',
    'Doctor check',
  ];
  return withGenerated('reference/operations/alerts.md', table(header, rows));
}
