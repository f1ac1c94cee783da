import type { INode } from 'n8n-workflow';

/** Such as `task.dispatch` or `runInParallel`. Empty for any other node. */
export function operationOf({ type, parameters }: INode): string {
  if (type.endsWith('.runInParallel')) return 'runInParallel';
  const { resource, operation } = parameters as Record<string, string>;
  return type.endsWith('.agentSwarm') ? `${resource}.${operation}` : '';
}
