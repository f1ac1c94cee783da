import type { INode, ITriggerFunctions } from 'n8n-workflow';

import { isN8nSince } from '../access/environment';
import { N8N_SERVICES, n8nService } from '../access/services';

/*
 * n8n's publication service keeps a workflow published when one of its triggers fails, and neither retries nor closes that
 * trigger. Versions without the service reject the publication instead, which leaves the workflow unpublished.
 *
 * Every n8n process loads this file at startup, so it must not import the engine (`src`).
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
  enqueueByWorkflowIds(workflowIds: string[], reason: 'reconcile' | 'startup'): Promise<void>;
}

interface TriggerStatuses {
  findBy(where: { status: 'failed' }): Promise<{ workflowId: string; versionId: string }[]>;
}

interface History {
  findOneBy(where: { versionId: string }): Promise<{ nodes: INode[] } | null>;
}

/** Without the flag, n8n either predates the service or has no other way to publish. Its version tells which. */
export const usesPublicationService = (): boolean =>
  n8nService<{ useWorkflowPublicationService: boolean }>('WorkflowsConfig')
    ?.useWorkflowPublicationService ??
  isN8nSince(N8N_SERVICES.WorkflowPublicationStatusService.since);

const statusService = () =>
  usesPublicationService()
    ? n8nService<StatusService>('WorkflowPublicationStatusService')
    : undefined;
const triggerStatuses = () =>
  n8nService<TriggerStatuses>('WorkflowPublicationTriggerStatusRepository');
const history = () => n8nService<History>('WorkflowHistoryRepository');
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

/**
 * Whether this process runs the triggers. n8n elects its leader only after it has migrated its database.
 *
 * @returns undefined if n8n does not tell
 */
export const isLeader = (): boolean | undefined =>
  n8nService<{ isLeader: boolean }>('InstanceSettings')?.isLeader;

export const canRestoreFailedTriggers = (): boolean =>
  [
    isLeader(),
    triggerStatuses()?.findBy,
    history()?.findOneBy,
    outbox()?.enqueueByWorkflowIds,
  ].every((member) => member !== undefined);

/**
 * Asks n8n to start the failed triggers of each workflow whose published version has a matching node, as it starts all
 * other triggers after a restart.
 *
 * @throws if n8n's database is unavailable
 */
export async function restoreFailedTriggers(matches: (node: INode) => boolean): Promise<void> {
  const failed = (await triggerStatuses()?.findBy?.({ status: 'failed' })) ?? [];
  const versions = new Map(failed.map(({ workflowId, versionId }) => [workflowId, versionId]));
  for (const [workflowId, versionId] of versions) {
    const version = await history()?.findOneBy?.({ versionId });
    // Do not wake the outbox consumer: n8n may not be ready for executions yet, and reads the outbox once it is.
    if (version?.nodes.some(matches))
      await outbox()?.enqueueByWorkflowIds?.([workflowId], 'startup');
  }
}
