import type { ITriggerFunctions } from 'n8n-workflow';

import { n8nService } from './services';

/*
 * n8n's publication service keeps a workflow published when one of its triggers fails, and neither retries nor closes that
 * trigger. Versions without the service reject the publication instead, which leaves the workflow unpublished.
 */

interface StatusService {
  getStatus(workflowId: string): Promise<{
    status: string;
    liveVersionId?: string | null;
    pendingVersionId?: string | null;
    triggers: { nodeId: string; status: string }[];
  }>;
}

interface Outbox {
  enqueueByWorkflowIds(workflowIds: string[], reason: 'reconcile'): Promise<void>;
}

function statusService(): Partial<StatusService> | undefined {
  const config = n8nService<{ useWorkflowPublicationService: boolean }>('WorkflowsConfig');
  if (!config?.useWorkflowPublicationService) return undefined;
  return n8nService('WorkflowPublicationStatusService');
}

const outbox = () => n8nService<Outbox>('WorkflowPublicationOutboxRepository');

/**
 * Reads n8n's current status for a trigger that failed to start. `starting` means that n8n is still trying. `over`
 * means that the trigger is running or was removed, or that its workflow was unpublished.
 *
 * @throws if n8n's database is unavailable
 */
export async function readFailedTrigger(
  workflowId: string,
  nodeId: string,
): Promise<'starting' | 'failed' | 'over' | 'unknown'> {
  const publication = await statusService()?.getStatus?.(workflowId);
  if (!publication?.triggers) return 'unknown';
  if (publication.status === 'in_progress') return 'starting';
  const trigger = publication.triggers.find((one) => one.nodeId === nodeId);
  return trigger?.status === 'failed' ? 'failed' : 'over';
}

/**
 * Returns a function that tells whether another version of the workflow has gone live since its last call. The publication
 * service restarts a trigger only if the trigger's own node has changed.
 */
export function watchPublications(context: ITriggerFunctions): () => Promise<boolean> {
  const read = async () =>
    await statusService()
      ?.getStatus?.(context.getWorkflow().id ?? '')
      .catch(() => undefined);
  let known = read().then((first) => first?.pendingVersionId ?? first?.liveVersionId);
  return async () => {
    const { liveVersionId: live, pendingVersionId: pending } = (await read()) ?? {};
    if (!live || pending || live === (await known)) return false;
    known = Promise.resolve(live);
    return true;
  };
}

export const canRestartTriggers = (): boolean =>
  statusService()?.getStatus !== undefined && outbox()?.enqueueByWorkflowIds !== undefined;

/**
 * Asks n8n to start any triggers of the published workflow that are not running, as its own reconciler does. This never
 * publishes a draft, or a workflow that has since been unpublished.
 */
export async function restartTriggers(workflowId: string): Promise<void> {
  await outbox()?.enqueueByWorkflowIds?.([workflowId], 'reconcile');
  // Wake n8n's outbox consumer, which would otherwise pick up the request only at its next poll.
  n8nService<{ requestDrain(): void }>('WorkflowPublicationNotifier')?.requestDrain?.();
}
