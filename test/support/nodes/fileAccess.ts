import type { IWorkflowExecuteAdditionalData } from 'n8n-workflow';

/**
 * Stands in for the rule that n8n 3's server gives each execution: a node may read a file that was granted to the
 * execution, or that belongs to an execution of the same workflow.
 */
export function fileAccessRule(): NonNullable<IWorkflowExecuteAdditionalData['binaryDataAccess']> {
  const granted = new Set<string>();
  return {
    grant: (id) => void granted.add(id),
    isGranted: (id) => granted.has(id),
    isAllowed: async (id, workflowId, passedIn = []) =>
      granted.has(id) ||
      passedIn.includes(id) ||
      id.startsWith(`filesystem-v2:workflows/${workflowId}/executions/`),
  };
}
