import { withOwnCredentials } from '../nodes/credentials';
import { N8nRequestError, n8nSession, type N8nHttp } from './n8nHttp';
import type {
  CredentialDraft,
  CredentialReference,
  ExecutionFilter,
  ExecutionRecord,
  PublicationStatus,
  SavedWorkflow,
  WorkflowDraft,
} from './n8nRecords';
import { rejectUnknownParameters } from '../nodes/unknownParameters';
import { untilWithBackoff } from '../time/until';

export type * from './n8nRecords';

/** A test client for n8n's HTTP APIs, compatible with n8n 2.0 to 2.40. */
export interface N8nApi extends N8nHttp {
  createCredential(draft: CredentialDraft): Promise<CredentialReference>;
  /** Tests a credential as the editor does. `draft.data` overrides fields of the stored credential. */
  testCredential(
    id: string,
    draft: CredentialDraft,
  ): Promise<{ status: 'OK' | 'Error'; message: string }>;
  createWorkflow(draft: WorkflowDraft): Promise<SavedWorkflow>;
  /**
   * Saves changes to a workflow. If the settings of a published workflow change, n8n republishes it in the background,
   * and this method waits for that. Republishing clears the workflow's activation error, so it must finish before the
   * test causes such an error.
   */
  updateWorkflow(id: string, changes: Partial<WorkflowDraft>): Promise<SavedWorkflow>;
  /** Publishes the workflow and waits until all its triggers run. Throws the errors of triggers that fail. */
  activate(workflow: SavedWorkflow): Promise<void>;
  /** Unpublishes the workflow, and waits until all its triggers are closed. */
  deactivate(id: string): Promise<void>;
  deleteWorkflow(id: string): Promise<void>;
  /**
   * Starts a manual execution from the given trigger, like "Execute workflow" in the editor. A webhook trigger first
   * waits for a request, so no execution ID is returned for it.
   */
  runManually(id: string, trigger: string): Promise<{ executionId?: string }>;
  stopExecution(id: string): Promise<void>;
  execution(id: string): Promise<ExecutionRecord>;
  /**
   * Lists executions with their data, newest first. Unfinished executions are included only if `filter.status` asks for
   * them.
   */
  executions(filter?: ExecutionFilter): Promise<ExecutionRecord[]>;
  /** Polls until the execution has finished with any status, or is suspended (`waiting`). */
  executionEnd(id: string, timeoutMs?: number): Promise<ExecutionRecord>;
  /** Polls until `count` matching executions are saved. */
  recorded(count: number, filter: ExecutionFilter, timeoutMs?: number): Promise<ExecutionRecord[]>;
}

const UNFINISHED = ['new', 'running', 'unknown'];

/**
 * Rethrows with n8n's own error message. Some versions start triggers during the activation request, and report
 * failures in its response.
 */
function throwReportedError(error: unknown): never {
  const body = error instanceof N8nRequestError ? error.body : undefined;
  throw new Error((body as { message?: string } | undefined)?.message, { cause: error });
}

export async function signInToN8n(url: string): Promise<N8nApi> {
  return n8nApi(await n8nSession(url));
}

export function n8nApi(http: N8nHttp): N8nApi {
  const { rest, publicApi } = http;

  /**
   * Returns a workflow's publication status, or undefined on older n8n versions that lack the endpoint. Those versions
   * start and stop triggers before they respond, so there is nothing to wait for.
   */
  const publication = (id: string) =>
    rest<PublicationStatus>('GET', `/workflows/${id}/publication-status`).catch(
      (error: unknown) => {
        if (!(error instanceof N8nRequestError) || error.status !== 404) throw error;
        return undefined;
      },
    );
  const published = async ({ id, versionId }: SavedWorkflow) => {
    const hasFailed = (one?: PublicationStatus) =>
      one?.status === 'failed' || one?.status === 'partial';
    // n8n reads the running publication and the triggers in parallel, so a response can combine the end of this
    // publication with the failures of the previous one. The next response cannot.
    const first = await publication(id);
    const now = hasFailed(first) ? await publication(id) : first;
    if (!now) return true;
    if (hasFailed(now)) {
      const errors = now.triggers.map(({ errorMessage }) => errorMessage).filter(Boolean);
      throw new Error(`Activation of workflow ${id} failed: ${errors.join('; ')}`);
    }
    return now.status === 'published' && now.liveVersionId === versionId;
  };
  const execution = (id: string) =>
    publicApi<ExecutionRecord>('GET', `/executions/${id}?includeData=true`);
  const executions = async (filter: ExecutionFilter = {}) => {
    const query = new URLSearchParams({ includeData: 'true' });
    for (const [name, value] of Object.entries(filter)) query.set(name, String(value));
    const path = `/executions?${query.toString()}`;
    const { data } = await publicApi<{ data: ExecutionRecord[] }>('GET', path);
    // Without a status filter, return only finished executions. n8n normally omits unfinished executions itself, but
    // can list one that has only just started.
    return filter.status ? data : data.filter(({ status }) => !UNFINISHED.includes(status));
  };

  /**
   * Describes the newest executions for an error message. It reads the editor's list, which includes running
   * executions.
   */
  const describeSaved = async ({ workflowId }: ExecutionFilter) => {
    const query = new URLSearchParams({ filter: JSON.stringify({ workflowId }) });
    const path = `/executions?${query.toString()}`;
    const { results } = await rest<{ results: ExecutionRecord[] }>('GET', path);
    return results.map(({ id, status }) => `${id} (${status})`).join(', ') || 'none';
  };

  return {
    ...http,
    createCredential: (draft) => rest('POST', '/credentials', draft),
    testCredential: (id, draft) =>
      rest('POST', '/credentials/test', { credentials: { id, ...draft } }),
    async createWorkflow(draft) {
      rejectUnknownParameters(draft.nodes);
      const nodes = draft.nodes.map(withOwnCredentials);
      return await rest('POST', '/workflows', { settings: {}, active: false, ...draft, nodes });
    },
    async updateWorkflow(id, changes) {
      rejectUnknownParameters(changes.nodes ?? []);
      const nodes = changes.nodes?.map(withOwnCredentials);
      const saved = await rest<SavedWorkflow>('PATCH', `/workflows/${id}`, { ...changes, nodes });
      const settled = async () => (await publication(id))?.status !== 'in_progress';
      await untilWithBackoff(`Publication of workflow ${id}`, settled);
      return saved;
    },
    async activate(workflow) {
      const { id, versionId } = workflow;
      await rest('POST', `/workflows/${id}/activate`, { versionId }).catch(throwReportedError);
      await untilWithBackoff(`Activation of workflow ${id}`, () => published(workflow));
    },
    async deactivate(id) {
      await rest('POST', `/workflows/${id}/deactivate`, {});
      const gone = async () =>
        ((await publication(id))?.status ?? 'not_published') === 'not_published';
      await untilWithBackoff(`Deactivation of workflow ${id}`, gone);
    },
    async deleteWorkflow(id) {
      await rest('POST', `/workflows/${id}/archive`, {});
      await rest('DELETE', `/workflows/${id}`);
    },
    runManually: async (id, trigger) =>
      rest('POST', `/workflows/${id}/run`, {
        // Early n8n 2 versions run the workflow sent in the request body; later versions run the saved workflow.
        workflowData: await rest('GET', `/workflows/${id}`),
        triggerToStartFrom: { name: trigger },
      }),
    async stopExecution(id) {
      await rest('POST', `/executions/${id}/stop`);
    },
    execution,
    executions,
    executionEnd: (id, timeoutMs) =>
      untilWithBackoff(
        `End of execution ${id}`,
        async () => {
          const now = await execution(id);
          return !UNFINISHED.includes(now.status) && now;
        },
        timeoutMs,
      ),
    async recorded(count, filter, timeoutMs) {
      const { found } = await untilWithBackoff(
        `${count} executions`,
        async () => {
          const found = await executions(filter);
          // Wrap the list, because an empty one is the result for a count of 0, and would not end the wait.
          return found.length >= count && { found };
        },
        timeoutMs,
      ).catch(async (cause: unknown) => {
        const saved = await describeSaved(filter).catch(() => 'unknown');
        const wanted = `${count} executions with ${JSON.stringify(filter)}`;
        throw new Error(`Expected ${wanted}. The newest executions: ${saved}`, { cause });
      });
      return found;
    },
  };
}
