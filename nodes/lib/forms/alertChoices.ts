import { ALERT_TYPES, PROBLEMS } from '../../../src/internal';

/** The alerts that every version of the monitor can select, sorted by label. */
export const alertChoices = Object.fromEntries(
  ALERT_TYPES.map(
    (type) => [type, [PROBLEMS[type].alert?.label ?? type, PROBLEMS[type].description]] as const,
  ).sort(([, [one]], [, [other]]) => one.localeCompare(other, 'en')),
);
