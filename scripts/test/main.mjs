import { dependencies } from '../setup/dependencies.mjs';
import { repository } from '../setup/places.mjs';
import { announce } from '../setup/prepare.mjs';
import { stagesOf } from './parts.mjs';
import { sideBySide } from './sideBySide.mjs';

const USAGE = `npm test                             types, unit tests, and the main guarantees with real servers
npm test -- --all                    lint, formatting and all tests, including those in a real n8n
npm run test:unit -- [arguments]     only the unit tests; the arguments are passed to Jest
npm run test:integration, test:e2e   the same for these tests
`;

/** Formats the summary table, with the duration, name and result of each check or test suite. */
function table(parts, results, ms) {
  const line = (time, name, text) => `${String(time).padStart(6)} s  ${name.padEnd(12)}${text}`;
  const lines = parts.map(({ name }) => {
    const result = results.find((it) => it.name === name);
    if (!result) return `       -  ${name.padEnd(12)}not run`;
    const { code, passed } = result;
    const outcome = code === 0 ? 'ok' : 'FAILED';
    return line(
      Math.round(result.ms / 1000),
      name,
      passed ? `${outcome}, ${passed} passed` : outcome,
    );
  });
  return [...lines, line(Math.round(ms / 1000), 'total', '')].join('\n');
}

/** @param needs stage names, as defined in scripts/setup/stages.mjs */
export async function main([first, ...args], needs) {
  const stages = stagesOf(first, args);
  if (!stages) {
    process.stderr.write(USAGE);
    return 2;
  }
  const began = Date.now();
  await announce(needs);
  await dependencies(repository);
  const results = [];
  for (const stage of stages) {
    if (results.some(({ code }) => code !== 0)) break;
    results.push(...(await sideBySide(stage)));
  }
  const failures = results.flatMap(({ failures = [] }) => failures);
  const sum = (field) => results.reduce((all, result) => all + (result[field] ?? 0), 0);
  console.log(`\n${table(stages.flat(), results, Date.now() - began)}`);
  if (failures.length > 0) console.log(`\nFailed:\n${failures.map((it) => `  ${it}`).join('\n')}`);
  console.log(`\n${sum('passed')} passed, ${sum('failed')} failed`);
  return results.every(({ code }) => code === 0) ? 0 : 1;
}
