import { realpathSync } from 'node:fs';
import { createRequire } from 'node:module';

/*
 * Accesses services in n8n's dependency injection container, for data that node contexts do not expose: the workflows
 * and records of other executions, and the number of workers. All uses are read-only, except the restart of
 * triggers, `stopExecution`, `errorWorkflow.ts` and `fileStore.ts`. `test/contract/n8nTexts.test.ts` looks for each service in the installed n8n.
 */

export interface N8nService {
  /** An n8n package, or a path relative to n8n's executable, `bin/n8n`. Several if the service has moved. */
  readonly from: readonly string[];
  /** The oldest n8n that is known to have the service. By default, all supported versions have it. */
  readonly since?: string;
}

const PUBLICATION = '../dist/workflows/publication/workflow-publication';

export const N8N_SERVICES = {
  ActiveExecutions: { from: ['../dist/active-executions'] },
  BinaryDataService: { from: ['n8n-core'] },
  ExecutionPersistence: { from: ['../dist/executions/execution-persistence'], since: '2.40.7' },
  ExecutionRepository: { from: ['@n8n/db'] },
  ExecutionService: { from: ['../dist/executions/execution.service'] },
  InstanceSettings: { from: ['n8n-core'] },
  OwnershipService: { from: ['../dist/services/ownership.service'] },
  ScalingService: { from: ['../dist/scaling/scaling.service'] },
  WorkflowExecutionService: { from: ['../dist/workflows/workflow-execution.service'] },
  WorkflowHistoryRepository: { from: ['@n8n/db'] },
  WorkflowProjectService: { from: ['@n8n/backend-services'], since: '3.8.0' },
  WorkflowPublicationNotifier: { from: [`${PUBLICATION}-notifier`], since: '2.40.7' },
  WorkflowPublicationOutboxRepository: { from: ['@n8n/db'], since: '2.40.7' },
  WorkflowPublicationStatusService: { from: [`${PUBLICATION}-status.service`], since: '2.40.7' },
  WorkflowPublicationTriggerStatusRepository: { from: ['@n8n/db'], since: '2.40.7' },
  WorkflowRepository: { from: ['@n8n/db'] },
  WorkflowsConfig: { from: ['@n8n/config'] },
} as const satisfies Record<string, N8nService>;

/** @returns undefined if this n8n version has no such service */
export function n8nService<T>(name: keyof typeof N8N_SERVICES): Partial<T> | undefined {
  for (const module of N8N_SERVICES[name].from) {
    try {
      const { Container } = n8nModule('@n8n/di') as {
        Container: { get(type: unknown): Partial<T> };
      };
      return Container.get((n8nModule(module) as Record<string, unknown>)[name]);
    } catch {
      // Try the next module.
    }
  }
  return undefined;
}

/** Returns the exports of a module as n8n itself loads it. Throws if this n8n version has no such module. */
export const n8nModule = (module: string): unknown =>
  createRequire(realpathSync(process.argv[1] ?? ''))(module);
