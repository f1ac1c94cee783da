import { PROBLEM_TYPES, PROBLEMS } from '../../../src/operations/monitoring/problems/catalog';
import { withGenerated } from '../generatedPart';
import { code, table } from '../markdown';

/** Returns the page on alerts, with its table of problems. */
export function renderAlerts(): string {
  const rows = PROBLEM_TYPES.map((type) => {
    const { severity, description, alert } = PROBLEMS[type];
    return [code(type), alert?.label ?? '(no alert)', severity, description, alert?.unit ?? ''];
  });
  const header = ['Problem', 'Choice in **Watch For**', 'Severity', 'Present when', '`value`'];
  return withGenerated('reference/operations/alerts.md', table(header, rows));
}

/** Returns the page on the doctor, with the checks that come from the catalogue of problems. */
export function renderDoctor(): string {
  const rows = Object.values(PROBLEMS).flatMap(({ doctor, description }) =>
    doctor ? [[code(doctor.check), doctor.level, description]] : [],
  );
  return withGenerated(
    'reference/operations/doctor.md',
    table(['Check', 'Level', 'Reported when'], rows),
  );
}
