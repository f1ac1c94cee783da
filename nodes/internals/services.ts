import { realpathSync } from 'node:fs';
import { createRequire } from 'node:module';

/*
 * Services from n8n's dependency injection container, for facts that no context of a node has: the workflows and records of
 * other executions, and the number of workers. They are only read, except by `restartTriggers`.
 */

/**
 * @param module a package of n8n, or a path relative to its program `bin/n8n`
 * @returns undefined when this n8n has no such service
 */
export function n8nService<T>(module: string, name: string): Partial<T> | undefined {
  try {
    const load = createRequire(realpathSync(process.argv[1] ?? ''));
    const { Container } = load('@n8n/di') as { Container: { get(type: unknown): Partial<T> } };
    return Container.get((load(module) as Record<string, unknown>)[name]);
  } catch {
    return undefined;
  }
}
