import type { INode } from 'n8n-workflow';

import type { FailedNode, PreviousRun } from '../../src/internal';
import { liveTokensIn } from '../lib/executions/deliveryFinder';
import { digestsIn } from '../lib/executions/runDigests';
import {
  isCode,
  kindOf,
  mentions,
  nodesAfter,
  rootsOf,
  targetsOf,
  waitsForRequest,
} from '../lib/executions/workflowGraph';
import { isRunnerFailure } from '../lib/n8nInternals/access/n8nTexts';
import {
  callerIn,
  type ExecutionRecord,
} from '../lib/n8nInternals/otherExecutions/executionRecord';
import { type Checkpoint, rewind, rewindToSource } from '../lib/n8nInternals/resuming/checkpoint';
import { isDetachedCall } from '../lib/n8nInternals/runData/lastOutput';
import {
  flowIn,
  pendingNodes,
  runsIn,
  type WorkflowGraph,
} from '../lib/n8nInternals/runData/nodeRuns';
import { sharesUnsavedState } from '../lib/steps/unsavedState';

/** Operations that run again if the node after them fails, because their reservation or lease ends with the attempt. */
const PREPARATIONS = ['waitForCapacity', 'extendLease'];

/** Rewinds the record of a task's previous execution in place, and returns what `chooseStartingPoint` asks about it. */
export function rewindPreviousRun(record: ExecutionRecord, workflow: WorkflowGraph): PreviousRun {
  const identity = {
    tasks: liveTokensIn(callerIn('', record).startItems()),
    ...digestsIn(flowIn(record)),
  };
  const hasLostRunner = isRunnerFailure(record.resultData.error?.message);
  const failed = rewind(record, workflow.nodes);
  if (!failed || (onlyQuotesErrors(failed.node) && !hasLostRunner)) return identity;
  const checkpoint = rewindToSource(
    failed,
    workflow.nodes,
    ({ name, parameters }) =>
      PREPARATIONS.includes(parameters.operation as string) &&
      targetsOf(workflow, name, true).length === 1,
  );
  const restored = workflow.nodes.filter(({ name }) => runsIn(record, name).length > 0);
  return {
    ...identity,
    failed: {
      name: checkpoint.node.name,
      startedAt: checkpoint.startedAt,
      // A sub-workflow that nobody waits for interrupts whichever node of its caller happens to run.
      isInterrupted: checkpoint.isInterrupted && !restored.some(isDetachedCall),
      outdatedBy: outdatedBy(restored, checkpoint, workflow),
    },
  };
}

const BRANCH_KINDS = ['if', 'switch', 'filter'];
const LOCAL_KINDS = ['stopAndError', 'set', ...BRANCH_KINDS];

/** Whether a node calls no service. Its error then comes from its input, and would recur with the restored input. */
const onlyQuotesErrors = (node: INode): boolean =>
  LOCAL_KINDS.includes(kindOf(node)) || (isCode(node) && !mentions(/await /)(node));

const READS_ATTEMPT = /swarm\W{1,4}(?:last_)?attempt\b/;
const READS_EXECUTION = /[$_]execution\b|resumeWebhookUrl/;
const READS_ID = /[$_]execution\.id\b|\$executionId\b/;
const READS_URL = /[$_](?:execution\.resume|resumeWebhookUrl)/;

function outdatedBy(
  restored: readonly INode[],
  checkpoint: Checkpoint,
  workflow: WorkflowGraph,
): FailedNode['outdatedBy'] {
  // A restored If node keeps its old choice, so a branch for later attempts, such as a fallback, would never run.
  const branches = restored.filter((node) => BRANCH_KINDS.includes(kindOf(node)));
  if (branches.some(mentions(READS_ATTEMPT))) return 'attempt_branch';
  const ahead = nodesAhead(checkpoint, workflow);
  if (sharesUnsavedState(restored, ahead)) return 'unsaved_state';
  // A later node would not find the row, file or chat that an earlier node has stored under the old ID.
  if ([restored, ahead].every((nodes) => nodes.some(mentions(READS_ID)))) return 'execution_id';
  const mayHaveSentUrl = restored.some(mentions(READS_EXECUTION));
  return mayHaveSentUrl && waitsForOldUrl(checkpoint, workflow) ? 'resume_url' : undefined;
}

/** Returns the nodes that can still run, with their sub-nodes. The search does not go beyond `ends`. */
function nodesAhead(
  { record, node }: Checkpoint,
  workflow: WorkflowGraph,
  ends?: string[],
): INode[] {
  const ahead = nodesAfter(workflow, [node.name, ...pendingNodes(record).next], ends);
  return workflow.nodes.filter(
    ({ name, disabled }) =>
      !disabled && [name, ...rootsOf(workflow, name)].some((one) => ahead.has(one)),
  );
}

/** Whether a Wait node that needs a request can be reached without passing a node that reads the new resume URL. */
function waitsForOldUrl(checkpoint: Checkpoint, workflow: WorkflowGraph): boolean {
  const renewing = workflow.nodes.filter(mentions(READS_URL)).map(({ name }) => name);
  return nodesAhead(checkpoint, workflow, renewing).some(waitsForRequest);
}
