import { withOwnCredentials } from './credentials';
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
import { rejectUnknownParameters } from './unknownParameters';
import { untilWithBackoff } from './until';

export type * from './n8nRecords';

/** The requests that tests send to n8n, in a form that works with n8n 2.0 to 2.40. */
export interface N8nApi extends N8nHttp {
  createCredential(draft: CredentialDraft): Promise<CredentialReference>;
  /** Tests a credential like the editor. `data` overrides fields of the stored credential. */
  testCredential(
    id: string,
    draft: CredentialDraft,
  ): Promise<{ status: 'OK' | 'Error'; message: string }>;
  createWorkflow(draft: WorkflowDraft): Promise<SavedWorkflow>;
  /**
   * When the settings of a published workflow change, n8n publishes it again in the background and then clears its
   * activation error. This waits for that, so that a later error is not lost.
   */
  updateWorkflow(id: string, changes: Partial<WorkflowDraft>): Promise<SavedWorkflow>;
  /** Publishes the workflow and waits until all its triggers run. Throws the errors of triggers that fail. */
  activate(workflow: SavedWorkflow): Promise<void>;
  /** Waits until every trigger has been closed. */
  deactivate(id: string): Promise<void>;
  deleteWorkflow(id: string): Promise<void>;
  /**
   * Does what "Execute workflow" does for this trigger. A webhook trigger waits for its call and returns no execution.
   */
  runManually(id: string, trigger: string): Promise<{ executionId?: string }>;
  stopExecution(id: string): Promise<void>;
  execution(id: string): Promise<ExecutionRecord>;
  /** Executions with their data, the newest first. Running ones are included only when the status is given. */
  executions(filter?: ExecutionFilter): Promise<ExecutionRecord[]>;
  /** Polls until the execution has ended with any status, or waits. */
  executionEnd(id: string, timeoutMs?: number): Promise<ExecutionRecord>;
  /** Polls until `count` matching executions are saved. */
  recorded(count: number, filter: ExecutionFilter, timeoutMs?: number): Promise<ExecutionRecord[]>;
}

const UNFINISHED = ['new', 'running', 'unknown'];
const PATIENCE_MS = 120_000;

/** Some n8n versions start the triggers before they answer, and report errors in the answer. */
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
   * Older n8n versions do not have this endpoint. There the triggers are started or stopped before (de)activate
   * answers.
   */
  const publication = (id: string) =>
    rest<PublicationStatus>('GET', `/workflows/${id}/publication-status`).catch(
      (error: unknown) => {
        if (!(error instanceof N8nRequestError) || error.status !== 404) throw error;
        return undefined;
      },
    );
  const published = async ({ id, versionId }: SavedWorkflow) => {
    const now = await publication(id);
    if (!now) return true;
    if (now.status === 'failed' || now.status === 'partial') {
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
    // Without a status n8n leaves out the executions that it has in memory, but an execution is saved before that.
    return filter.status ? data : data.filter(({ status }) => !UNFINISHED.includes(status));
  };

  /** Reads the editor's list, which also has the executions that the main process considers running. */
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
      await untilWithBackoff(`Publication of workflow ${id}`, settled, PATIENCE_MS);
      return saved;
    },
    async activate(workflow) {
      const { id, versionId } = workflow;
      await rest('POST', `/workflows/${id}/activate`, { versionId }).catch(throwReportedError);
      await untilWithBackoff(
        `Activation of workflow ${id}`,
        () => published(workflow),
        PATIENCE_MS,
      );
    },
    async deactivate(id) {
      await rest('POST', `/workflows/${id}/deactivate`, {});
      const gone = async () =>
        ((await publication(id))?.status ?? 'not_published') === 'not_published';
      await untilWithBackoff(`Deactivation of workflow ${id}`, gone, PATIENCE_MS);
    },
    async deleteWorkflow(id) {
      await rest('POST', `/workflows/${id}/archive`, {});
      await rest('DELETE', `/workflows/${id}`);
    },
    runManually: async (id, trigger) =>
      rest('POST', `/workflows/${id}/run`, {
        // The first versions of n8n 2 run the workflow in the request, later ones the saved workflow.
        workflowData: await rest('GET', `/workflows/${id}`),
        triggerToStartFrom: { name: trigger },
      }),
    async stopExecution(id) {
      await rest('POST', `/executions/${id}/stop`);
    },
    execution,
    executions,
    executionEnd: (id, timeoutMs = PATIENCE_MS) =>
      untilWithBackoff(
        `End of execution ${id}`,
        async () => {
          const now = await execution(id);
          return !UNFINISHED.includes(now.status) && now;
        },
        timeoutMs,
      ),
    recorded: (count, filter, timeoutMs = PATIENCE_MS) =>
      untilWithBackoff(
        `${count} executions`,
        async () => {
          const found = await executions(filter);
          return found.length >= count && found;
        },
        timeoutMs,
      ).catch(async (cause: unknown) => {
        const saved = await describeSaved(filter).catch(() => 'unknown');
        const wanted = `${count} executions with ${JSON.stringify(filter)}`;
        throw new Error(`Expected ${wanted}. The newest executions: ${saved}`, { cause });
      }),
  };
}
