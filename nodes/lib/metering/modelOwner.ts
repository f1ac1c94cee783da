import type { IExecuteFunctions, ISupplyDataFunctions } from 'n8n-workflow';

import { DAY_MS, fieldsIn, MINUTE_MS, type ModelOwner, sha256 } from '../../../src/internal';
import { limitsOwnerOf } from '../forms/rateLimitFields';
import { isTest } from '../n8nInternals/runningExecution/execution';
import { nodesOfWorkflow } from '../n8nInternals/runningExecution/workflowNodes';

/**
 * How long a node's limits outlast its last request, so that those of a deleted or unpublished node end by themselves.
 * Other workflows may rely on them, so the time covers a node that runs only once a week.
 */
const KEEP_MS = 8 * DAY_MS;
/** The same for a test run. Its Max Wait is added, so that its waiting requests stay limited. */
const KEEP_TEST_MS = 5 * MINUTE_MS;

/**
 * Describes a Rate-Limited Chat Model as the owner of its limits. Test runs count as a separate node, so that a draft
 * cannot end the limits of the published workflow.
 */
export function modelOwnerOf(context: ISupplyDataFunctions, maxWaitMs: number): ModelOwner {
  const owner = limitsOwnerOf(context, 'model');
  const { id, name } = context.getNode();
  const inTest = isTest(context);
  // The nodes that supply the model select the automatic rate limit, so they are part of the setup.
  const models = context.getParentNodes?.(name, { connectionType: 'ai_languageModel' }) ?? [];
  const names = [name, ...models.map((model) => model.name)];
  const setup = nodesOfWorkflow(context)
    .filter((node) => names.includes(node.name))
    .map(({ type, parameters, credentials }) => [type, parameters, credentials]);
  return {
    ...owner,
    model: {
      id: hashOf([context.getInstanceId(), owner.workflow.id, id || name, inTest]),
      setup: hashOf(setup),
      isTest: inTest,
      keepMs: inTest ? KEEP_TEST_MS + maxWaitMs : KEEP_MS,
    },
  };
}

/** Describes Agent Swarm Trigger as the owner of its Model Limits. */
export function triggerOwnerOf(context: IExecuteFunctions): ModelOwner {
  const owner = limitsOwnerOf(context, 'model');
  const trigger = context.getNode();
  return {
    ...owner,
    model: {
      id: hashOf([context.getInstanceId(), owner.workflow.id, trigger.id || trigger.name]),
      setup: hashOf([fieldsIn(trigger.parameters.options).modelLimits]),
      isTest: false,
      keepMs: KEEP_MS,
    },
  };
}

const hashOf = (value: unknown): string => sha256(JSON.stringify(value)).slice(0, 16);
