import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';

const ROOT = join(__dirname, '../../..');
const BOARD = readFileSync(join(ROOT, 'examples/monitoring/grafana-dashboard.json'), 'utf8');

/** Type-checks a dashboard against the TypeScript types in `@grafana/schema`, and returns the errors. */
function errorsOf(board: string): string[] {
  const path = join(ROOT, 'board.ts');
  // `Json<T>` turns enum types into string literals, because JSON holds enum values as plain strings.
  const text = `
    import type { Dashboard } from '@grafana/schema';
    type Json<T> = T extends string ? \`\${T}\` : T extends (infer U)[] ? Json<U>[]
      : T extends object ? { [K in keyof T]: Json<T[K]> } : T;
    export const board: Json<Dashboard> = ${board};`;
  const options: ts.CompilerOptions = {
    noEmit: true,
    strict: true,
    skipLibCheck: true,
    types: [],
    module: ts.ModuleKind.NodeNext,
    target: ts.ScriptTarget.ES2022,
  };
  const host = ts.createCompilerHost(options);
  const onDisk = host.getSourceFile.bind(host);
  host.getSourceFile = (name, version, ...rest) =>
    name === path ? ts.createSourceFile(name, text, version) : onDisk(name, version, ...rest);
  const program = ts.createProgram([path], options, host);
  return ts
    .getPreEmitDiagnostics(program)
    .map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'));
}

test("the example Grafana dashboard conforms to Grafana's schema", () => {
  expect(errorsOf(BOARD)).toEqual([]);
});
