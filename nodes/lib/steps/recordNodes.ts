import {
  type IExecuteFunctions,
  type INode,
  type INodeType,
  type ISupplyDataFunctions,
  NodeConnectionTypes,
} from 'n8n-workflow';

import {
  type FailedStep,
  hasStopped,
  isKept,
  isServiceError,
  perObject,
  planSteps,
  ROOT,
  type Step,
} from '../../../src/internal';
import { readRecordedError } from '../executions/errors/recorded';
import { beforeExecutionEnd } from '../executions/executionEnd';
import { setBypassedSteps } from '../executions/failedSteps';
import { fatalErrorOf, makeInterruptible } from '../executions/failExecution';
import { markKept } from '../executions/meteredRuns';
import { kindOf } from '../executions/workflowGraph';
import { interceptTools } from '../langchain/tools';
import { reportMissing } from '../n8nInternals/access/report';
import { withExecute } from '../n8nInternals/access/withExecute';
import { recordOf } from '../n8nInternals/runData/nodeRuns';
import { executionKey } from '../n8nInternals/runningExecution/execution';
import { isDeclarative } from '../n8nInternals/runningExecution/itemContext';
import { isReminder } from '../n8nInternals/runningExecution/lateFailure';
import { replaceNodeTypes, type Run } from '../n8nInternals/runningExecution/nodeTypes';
import { nodeOf } from '../n8nInternals/runningExecution/workflowNodes';
import { followSuspension } from './cursor';
import { readmitItems, remembersItems } from './duplicates';
import { runItems } from './items';
import { digestOf } from './results';
import { returnKept, runStep } from './runStep';
import type { StepCall } from './stepCall';
import { callers, type Scope } from './scope';

/* Makes each run of a node, and each tool call, a step. n8n's engine itself rebuilds loops, Merge and an agent's state. */

const scopes = new WeakMap<object, Scope>();

/**
 * Records the nodes that this execution runs from now on. Call it after other code has wrapped the node types, so that
 * a kept node is neither metered nor watched again.
 *
 * @returns false if this n8n version does not allow that
 */
export function recordNodes(context: IExecuteFunctions, scope: Scope): boolean {
  if (!recordOf(context)) return false;
  makeInterruptible(context);
  if (!replaceNodeTypes(context, recording)) {
    reportMissing(context, 'node_types');
    return false;
  }
  scopes.set(executionKey(context) ?? {}, scope);
  const { attempt, position } = scope;
  const kept = attempt.journal.steps.childrenOf(position.parent).filter(isKept);
  markKept(
    context,
    kept.flatMap(({ effect, node }) => (effect === 'local' ? [] : node)),
  );
  followSuspension(context, scope);
  beforeExecutionEnd(context, async ({ data, waitTill }) => {
    const isRoot = position.parent === ROOT;
    if (scope.ownsAttempt) attempt.cancelSave();
    if (isRoot && !waitTill) setBypassedSteps(data, bypassedSteps(scope));
    const hasFailed = data.resultData.error !== undefined || (isRoot && attempt.mayFail);
    // The caller of a resumed sub-workflow may resume in another process.
    if (hasFailed && !waitTill) await attempt.journal.save('close');
    else if (scope.ownsAttempt && !isRoot) await attempt.journal.save();
  });
  return true;
}

/** Returns the steps that had failed, and that this attempt has not reached. */
function bypassedSteps({ attempt }: Scope): FailedStep[] {
  const { steps } = attempt.journal;
  const isOpen = ({ use }: Step) => use === 'retry';
  return steps
    .below(ROOT)
    .filter(
      (step) => isOpen(step) && step.effect !== 'local' && !steps.childrenOf(step.id).some(isOpen),
    )
    .map(({ node, workflow, failure }) => ({
      kind: 'bypassed',
      node,
      workflow,
      message: failure?.message ?? 'The node was still running when that attempt ended',
      http_status: failure?.status,
      count: 1,
    }));
}

const recording = perObject((type: INodeType) => {
  const isRouted = Boolean(type) && isDeclarative(type);
  const wrapped = withExecute(type, (context, run) => {
    const scope = scopes.get(executionKey(context) ?? {});
    // After a fatal error, the node fails before it starts.
    return scope && !fatalErrorOf(context) ? runNode(scope, context, run, isRouted) : run();
  });
  const { supplyData: supply } = type ?? {};
  if (!supply) return wrapped;
  async function supplyData(this: ISupplyDataFunctions, item: number) {
    const supplied = await (supply as NonNullable<typeof supply>).call(this, item);
    const scope = scopes.get(executionKey(this) ?? {});
    if (scope?.workflow.isTool(nodeOf(this).name)) recordToolCalls(scope, this, supplied.response);
    return supplied;
  }
  return Object.create(wrapped, { supplyData: { value: supplyData, writable: true } }) as INodeType;
});

async function runNode(
  scope: Scope,
  context: IExecuteFunctions,
  run: Run,
  isRouted: boolean,
): Promise<unknown> {
  const { attempt, workflow, position } = scope;
  const caller = callers.getStore();
  if (caller?.scope === scope)
    return await runStep(
      toolCall(scope, context, caller.step, context.getInputData()[0]?.json, run),
    );
  const [node, entry] = [nodeOf(context), context.getExecuteData()];
  if (isReminder(entry)) return await run();
  scope.backdate(node.name);
  const { previous, resumed } = scope;
  const again = previous?.entry === entry ? previous : undefined;
  const pass =
    again?.step.pass ?? (kindOf(node) === 'splitInBatches' ? (position.pass += 1) : position.pass);
  const source = workflow.sourceOf(entry.source?.main);
  const place = { parent: position.parent, kind: 'node', node: node.name, source, pass } as const;
  const fits = (step: Step) => attempt.hasDiverged || !workflow.isFedBy(node.name, step.source);
  const own = resumed?.node === node.name ? resumed : undefined;
  scope.resumed = undefined;
  const inputs = entry.data.main?.reduce((sum, items) => sum + (items?.length ?? 0), 0);
  const effect = workflow.effectOf(node);
  const call: StepCall = {
    scope,
    context,
    node,
    place,
    effect,
    inputs,
    earlier: again?.step ?? own ?? attempt.journal.steps.find(place, fits),
    hasParts: workflow.hasParts(node),
    onStep: (step, wasKept) => (scope.previous = { entry, step, wasKept }),
    async run(step) {
      if (remembersItems(node)) return readmitItems(attempt, context, node, await run());
      const hadItems = attempt.journal.steps
        .childrenOf(step.id)
        .some(({ kind }) => kind === 'item');
      const hasItems = hadItems || ((inputs ?? 0) > 1 && context.getInputData().length > 1);
      if (!hasItems) return await run();
      return await runItems({ scope, context, node, earlier: call.earlier }, step, run, isRouted);
    },
  };
  const kept = again?.wasKept && attempt.resultOf(again.step);
  if (again && kept) return returnKept(call, again.step, { ...kept, carried: undefined });
  if (again) planNextTry(scope, context, again.step);
  return await runStep(call);
}

/** Plans the steps below a node that Retry On Fail runs again, by the rule for attempts. */
export function planNextTry(
  { attempt }: Scope,
  context: IExecuteFunctions,
  { id, effect, failure }: Step,
): void {
  const { steps } = attempt.journal;
  const { message, status: httpCode } = failure ?? {};
  const isHeldUp =
    !failure ||
    failure.isOfService ||
    isServiceError(readRecordedError(recordOf(context), [{ message, httpCode }], {}));
  const keepsWrites = attempt.protectsWrites || (effect !== 'call' && effect !== 'llm');
  const depth = hasStopped(steps, id)
    ? 'trigger'
    : isHeldUp
      ? 'failed_node'
      : keepsWrites
        ? 'last_write'
        : 'trigger';
  planSteps(steps, { depth, reason: 'unavailable' }, id);
  attempt.hasDiverged = false;
}

/** A call is kept only if the agent asks the same tool the same again. */
function toolCall(
  scope: Scope,
  context: IExecuteFunctions,
  agent: Step,
  input: unknown,
  run: () => Promise<unknown>,
): StepCall {
  const { attempt, workflow } = scope;
  const node: INode = nodeOf(context);
  const source = digestOf(input, attempt.settings.swarm);
  const place = {
    parent: agent.id,
    kind: 'tool',
    node: node.name,
    source,
    pass: agent.pass,
  } as const;
  const [earlier, effect] = [attempt.journal.steps.find(place), workflow.effectOf(node)];
  return {
    scope,
    context,
    node,
    place,
    effect,
    earlier,
    hasParts: workflow.hasParts(node),
    run: () => run(),
  };
}

/** Records the calls of a tool that an older agent calls as a function, such as Code Tool or an MCP client. */
function recordToolCalls(scope: Scope, context: ISupplyDataFunctions, supplied: unknown): void {
  interceptTools(supplied, async (tool, input, run) => {
    const [caller, fatal] = [callers.getStore(), fatalErrorOf(context)];
    if (fatal) throw fatal;
    if (caller?.scope !== scope) return await run();
    let wasKept = false;
    const call = toolCall(scope, context as never, caller.step, [tool, input], run);
    const response = await runStep({ ...call, onStep: (_step, isKept) => (wasKept = isKept) });
    if (wasKept) {
      // The tool logs its own calls, and the list of failed steps reads that log.
      const { index } = context.addInputData(NodeConnectionTypes.AiTool, [
        [{ json: { query: input as never } }],
      ]);
      context.addOutputData(NodeConnectionTypes.AiTool, index, [
        [{ json: { response: response as never } }],
      ]);
    }
    return response;
  });
}
