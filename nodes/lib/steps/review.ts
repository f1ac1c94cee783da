import type { INode } from 'n8n-workflow';

import {
  dropDependent,
  isFinishedWrite,
  isKept,
  repeatStep,
  type StartReason,
  type Step,
  stepsFrom,
  type StepTree,
} from '../../../src/internal';
import {
  isCode,
  kindOf,
  mentions,
  nodesAfter,
  rootsOf,
  waitsForRequest,
} from '../executions/workflowGraph';
import { lenientNodes } from '../n8nInternals/runData/ownErrors';
import { type StepWorkflow } from './stepWorkflow';
import { onlyLeavesState, sharesUnsavedState } from './unsavedState';

/*
 * Compares the planned steps of one execution with the workflow that is about to run, and finds those whose output holds
 * only for the earlier execution.
 */

export interface Verdict {
  /** Why steps were dropped. */
  reason?: StartReason;
  /** The finished write that would have to run again. */
  conflict?: Step;
  readonly orphans: Step[];
  /** Whether the output of a node is kept although the node has been edited or removed. */
  keepsEdited?: true;
}

const READS_ATTEMPT = /swarm\W{1,4}(?:last_)?attempt\b/;
const READS_ID = /[$_]execution\.id\b|\$executionId\b/;
const READS_URL = /[$_](?:execution\.resume|resumeWebhookUrl)/;
const MAY_READ_URL = /[$_]execution\b(?!\.(?:id|mode|customData)\b)|resumeWebhookUrl/;
const BRANCH_KINDS = ['if', 'switch', 'filter'];

/** Gives the steps of renamed nodes their new names. */
export function renameSteps(tree: StepTree, parent: number, workflow: StepWorkflow): void {
  for (const step of tree.childrenOf(parent)) {
    const parts = tree.childrenOf(step.id).filter(({ kind }) => kind !== 'node');
    for (const each of [step, ...parts])
      each.node = workflow.nodeWithId(each.nodeId)?.name ?? each.node;
  }
  tree.reindex();
}

export class Review {
  private readonly verdict: Verdict = { orphans: [] };

  /** @param protectsWrites whether the steps up to the last finished write stay, whatever has been edited */
  constructor(
    private readonly tree: StepTree,
    private readonly parent: number,
    private readonly workflow: StepWorkflow,
    private readonly protectsWrites: boolean,
  ) {}

  run(): Verdict {
    this.checkEdits();
    this.checkExecutionState();
    this.repeatAttemptReaders();
    return this.verdict;
  }

  private get steps(): Step[] {
    return this.tree.childrenOf(this.parent).filter(({ kind, use }) => kind === 'node' && use);
  }

  private nodeOf({ node, type }: Step): INode | undefined {
    const found = this.workflow.nodeNamed(node);
    return found?.type === type ? found : undefined;
  }

  /** Returns a test of whether a step's node, or one of its sub-nodes, passes `test`. */
  private has(test: (node: INode) => boolean): (step: Step) => boolean {
    const { graph } = this.workflow;
    const names = new Set(
      graph.nodes.filter(test).flatMap(({ name }) => [name, ...rootsOf(graph, name)]),
    );
    return ({ node }) => names.has(node);
  }

  private checkEdits(): void {
    const { tree, verdict, protectsWrites, workflow } = this;
    const seen = new Set<string>();
    for (const step of this.steps) {
      const [node, isFirstRun] = [this.nodeOf(step), !seen.has(step.node)];
      seen.add(step.node);
      if (!node && step.wrote && protectsWrites) verdict.orphans.push(step);
      else if (!node && step.use === 'retry') tree.drop(step);
      // A failed node that was repaired keeps the writes below it, but no other part.
      const isRepaired =
        node &&
        step.use === 'retry' &&
        step.definition &&
        step.definition !== workflow.definitionOf(node.name);
      if (isRepaired) dropDependent(tree, step.id);
      if (!tree.has(step) || step.use === 'retry' || (node && !this.isEdited(step, node))) continue;
      if (
        !protectsWrites ||
        (node && step.use === 'fixed' && this.changesItems(step, node, isFirstRun))
      )
        return this.restartAt(step, 'other_version');
      if (step.use === 'fixed') verdict.keepsEdited = true;
      if (step.use !== 'keep' && step.use !== 'check') continue;
      verdict.reason ??= 'other_version';
      dropDependent(tree, step.id);
    }
  }

  /** Whether an edit would give the kept steps after this one other items than they have worked on. */
  private changesItems(step: Step, node: INode, isFirstRun: boolean): boolean {
    const { workflow } = this;
    if (kindOf(node) !== 'splitInBatches') return this.passesNoErrors(step, node);
    const hasOtherList = isFirstRun && !workflow.isFedBy(node.name, step.source);
    return hasOtherList || !['', workflow.definitionOf(node.name)].includes(step.definition ?? '');
  }

  private isEdited(step: Step, node: INode): boolean {
    const { workflow } = this;
    return (
      step.definition !== workflow.definitionOf(node.name) ||
      !workflow.isFedBy(node.name, step.source) ||
      this.passesNoErrors(step, node)
    );
  }

  /** Whether the workflow has gone past the step's error, but its node would now end the execution. */
  private passesNoErrors({ state }: Step, node: INode): boolean {
    return (
      state === 'failed' && lenientNodes([node]).length === 0 && !this.workflow.isTool(node.name)
    );
  }

  /** Drops a step with all that follows, unless that would repeat a write that must not be repeated. */
  private restartAt(step: Step, reason: StartReason, mayRepeat?: (write: Step) => boolean): void {
    const later = stepsFrom(this.tree, step);
    const write = later.find((each) => isFinishedWrite(each) && !mayRepeat?.(each));
    if (this.verdict.conflict) return;
    this.verdict.reason = reason;
    if (write && this.protectsWrites) this.verdict.conflict = write;
    else for (const each of later) this.tree.drop(each);
  }

  private checkExecutionState(): void {
    const { graph } = this.workflow;
    const firstKept = (test: (node: INode) => boolean) =>
      this.steps.filter(isKept).find(this.has(test));
    if (!this.steps.some(isKept)) return;

    const ahead = this.nodesAhead();
    const sharing = firstKept((node) => sharesUnsavedState([node], ahead));
    if (sharing) this.restartAt(sharing, 'unsaved_state', this.has(onlyLeavesState));

    // A later node would not find the row, file or chat that an earlier node has stored under the old ID.
    const naming = ahead.some(mentions(READS_ID)) && firstKept(mentions(READS_ID));
    if (naming) this.restartAt(naming, 'execution_id');

    const kept = this.steps.filter(isKept);
    const sinceWait = kept.slice(kept.findLastIndex(this.has(waitsForRequest)) + 1);
    const sender = sinceWait.find(this.has(mentions(MAY_READ_URL)));
    // A node that reads the new URL on the way to the Wait node makes the old one irrelevant.
    const renewing = graph.nodes.filter(mentions(READS_URL)).map(({ name }) => name);
    if (sender && this.nodesAhead(renewing).some(waitsForRequest))
      this.restartAt(sender, 'resume_url');
  }

  /** Returns the nodes that can still run, with their sub-nodes. The search does not go beyond `ends`. */
  private nodesAhead(ends?: string[]): INode[] {
    const { graph } = this.workflow;
    const { steps } = this;
    // For each node, how often it has got items without a kept step that has used them.
    const waiting = new Map<string, number>();
    const count = (node: string, change: number) =>
      waiting.set(node, (waiting.get(node) ?? 0) + change);
    const targetsOf = (node: string, outputs: readonly number[]) =>
      outputs.flatMap((output) => graph.connections[node]?.main?.[output] ?? []);
    const [trigger] = this.workflow.sourcesIn(steps[0]?.source ?? '[]');
    for (const { node } of targetsOf(trigger?.name ?? '', [0])) count(node, 1);
    for (const step of steps.filter((each) => isKept(each) && !each.isTurn)) {
      count(step.node, -this.workflow.sourcesIn(step.source).length);
      for (const { node } of targetsOf(step.node, step.outputs ?? [])) count(node, 1);
    }
    const starts = [
      ...[...waiting].flatMap(([node, inputs]) => (inputs > 0 ? node : [])),
      ...steps.filter((step) => !isKept(step)).flatMap(({ node }) => rootsOf(graph, node)),
    ];
    const ahead = nodesAfter(graph, starts, ends);
    return graph.nodes.filter(
      ({ name, disabled }) =>
        !disabled && [name, ...rootsOf(graph, name)].some((one) => ahead.has(one)),
    );
  }

  /** A fallback for later attempts would never apply if the node that chooses it were kept. */
  private repeatAttemptReaders(): void {
    const readsAttempt = this.has((node) => mentions(READS_ATTEMPT)(node) && !node.disabled);
    const branches = this.has((node) => BRANCH_KINDS.includes(kindOf(node)));
    const local = this.steps.filter(({ effect }) => effect === 'local');
    const first = local.findIndex(readsAttempt);
    for (const step of first < 0 ? [] : local.slice(first))
      if (readsAttempt(step) || branches(step)) repeatStep(this.tree, step);
  }

  /**
   * Repeats the reads before the last write that the nodes after it refer to by name. The other steps before that write
   * stay, so that the workflow takes the same way to it.
   */
  repeatSources(): void {
    const { steps, workflow } = this;
    const passesOn = this.has((node) => kindOf(node) === 'set' || isCode(node));
    const namedBy = (names: readonly string[]) => {
      const text = names
        .map((name) => JSON.stringify(workflow.partsOf(name).map(({ parameters }) => parameters)))
        .join();
      const quoted = (name: string) => JSON.stringify(name).slice(1, -1);
      return workflow.graph.nodes.flatMap(({ name }) =>
        [`'${quoted(name)}'`, `\\"${quoted(name)}\\"`].some((each) => text.includes(each))
          ? name
          : [],
      );
    };
    const wanted = new Set(
      namedBy([...new Set(steps.filter(({ use }) => use !== 'fixed').map(({ node }) => node))]),
    );
    const sources: Step[] = [];
    for (const step of steps.toReversed()) {
      const isRead = step.effect === 'read' || (step.effect === 'call' && !step.wrote);
      const isLink = step.effect === 'local' && passesOn(step);
      if (step.use !== 'fixed' || !wanted.has(step.node) || !(isRead || isLink)) continue;
      sources.unshift(step);
      const before = workflow.sourcesIn(step.source).flatMap((node) => node?.name ?? []);
      if (isLink) for (const name of [...namedBy([step.node]), ...before]) wanted.add(name);
    }
    // A local step before the first read has nothing to renew, and may have generated a key that a write has used.
    const first = sources.findIndex(({ effect }) => effect !== 'local');
    for (const step of first < 0 ? [] : sources.slice(first)) repeatStep(this.tree, step);
  }
}
