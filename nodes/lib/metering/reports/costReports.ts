import type { IExecuteFunctions } from 'n8n-workflow';

import {
  adviceOf,
  BudgetRefusal,
  type CostReport,
  DOLLAR,
  endpointNamed,
  textIn,
  type WithRedis,
} from '../../../../src/internal';
import { callingNodeOf } from '../../executions/runningCalls';
import { isLimiter } from '../../executions/unmetered/paidNodes';
import { nodeErrorOf } from '../../forms/errors';
import { hintOnce } from '../../forms/hints';
import { budgetTimeZone } from '../../forms/timeZone';
import { nextNote } from '../../n8nInternals/runningExecution/runNotes';
import { nodesOfWorkflow } from '../../n8nInternals/runningExecution/workflowNodes';
import { inheritBudgets } from '../budgetFields';
import { countsOf, type Tally } from '../hints';
import { meterOf } from '../meterExecution';
import { endAfterRefusal, type MoneySource, readMoney } from '../modelCosts';
import { type CallTasks, tasksOfCall } from '../tasksOfCall';
import { withdrawUnpricedWarning } from '../unpricedWarning';
import { type BookedRequest, bookedRequests } from './bookedRequests';
import { ReportOrigin } from './reportOrigin';

/** How long the budget check waits if Redis is unavailable, in ms. */
const CHECK_MS = 60_000;

interface Recorded {
  /** The recorded cost, or null if no price is known. */
  readonly dollars: number | null;
  /** The number of metered requests whose recorded cost this report replaced. */
  readonly replaced: number;
  /** The tenant that had paid for those requests. */
  readonly paidBy?: string | undefined;
}

interface BookedReport extends Recorded {
  /** @throws NodeOperationError if a budget is exceeded after this report. The execution is failed as well. */
  enforceBudgets(): Promise<void>;
}

/**
 * Records the costs from one run of Report Usage, charging the same tasks, tenant and budgets as a metered request
 * would.
 */
export class CostReports {
  private readonly origin: ReportOrigin;
  private readonly ofAllItems: Promise<CallTasks>;
  private readonly tally: Tally | undefined;

  constructor(
    private readonly context: IExecuteFunctions,
    private readonly withRedis: WithRedis,
  ) {
    this.origin = new ReportOrigin(context);
    this.tally = meterOf(context)?.hints.tallyOf(context, context.getNode().name);
    this.ofAllItems = this.findReportedTasks();
  }

  /** Records an item's cost once, also if the node fails afterwards and runs again with all its items. */
  async book(index: number, report: CostReport, provider?: string): Promise<BookedReport> {
    const { context, origin } = this;
    const common = await this.ofAllItems;
    const tasks = common.batch ? await this.findReportedTasks(index) : common;
    const note = this.noteOf(index);
    const claimed = note.recorded ? undefined : origin.claim(report, tasks.tasks);
    // A report that replaces a metered cost is charged to the same tenant. That is not always the task's tenant,
    // because Rate-Limited Chat Model has its own Tenant option.
    const paidBy = claimed ? origin.tenant : note.recorded?.paidBy;
    const source = this.sourceOf(index, tasks, paidBy);
    const { model = '' } = report;
    const endpoint = { address: undefined, isIdentified: true, ...endpointNamed(model, provider) };
    const costs = (await readMoney(source, this.withRedis)).costsOf(endpoint, model);
    const earlier = claimed?.flatMap(({ paid }) => paid ?? []);
    // If the workflow reports usage for an LLM response that came from the cache, record no cost. The earlier attempt
    // that paid for the response has already reported its cost.
    if (earlier?.length === 0 && claimed?.length !== 0) {
      note.recorded = { dollars: 0, replaced: 0, paidBy };
      return { ...note.recorded, enforceBudgets: () => Promise.resolve() };
    }
    if (!note.recorded) {
      const price = await costs.report(report, earlier, (amounts) =>
        this.tally?.add(countsOf(amounts)),
      );
      if (!claimed) origin.markReported(report);
      if (price) this.withdrawWarnings(claimed ?? []);
      else hintOnce(context, explainUnpriced(report, source.pricesIn), 'warning');
      note.recorded = {
        dollars: price ? price.cost / DOLLAR : null,
        replaced: earlier?.length ?? 0,
        paidBy,
      };
    }
    return {
      ...note.recorded,
      async enforceBudgets() {
        try {
          await costs.refuseIfExceeded({
            maxMs: CHECK_MS,
            signal: context.getExecutionCancelSignal(),
          });
        } catch (error) {
          const shown = nodeErrorOf(context.getNode(), error, index);
          if (error instanceof BudgetRefusal) await endAfterRefusal(source, shown);
          throw shown;
        }
      },
    };
  }

  /** A sub-workflow that starts again repeats its own requests but not its caller's, so those are noted at the call. */
  private noteOf(index: number): { recorded?: Recorded } {
    const { context, origin } = this;
    const owner = (origin.isInCaller && callingNodeOf(context)) || context;
    return nextNote(owner, `${context.getNode().name} ${index}`);
  }

  private withdrawWarnings(claimed: readonly BookedRequest[]): void {
    for (const name of new Set(claimed.map(({ node }) => node))) {
      const lacksPrice = ({ node, paid, isReported }: BookedRequest) =>
        node === name && !isReported && Boolean(paid?.used.unpriced);
      if (!bookedRequests(this.context).some(lacksPrice))
        withdrawUnpricedWarning(this.context, name);
    }
  }

  private findReportedTasks(index?: number): Promise<CallTasks> {
    const { context } = this;
    return meterOf(context)?.findTasks(context, index) ?? tasksOfCall(context, index);
  }

  private sourceOf(itemIndex: number, tasks: CallTasks, paidBy?: string): MoneySource {
    const { context } = this;
    const meter = meterOf(context);
    const tenant =
      paidBy ?? tasks.tenant ?? textIn(context.getInputData()[itemIndex]?.json.tenant) ?? '';
    const areSeveral = tasks.hasSeveralTenants === true && tenant === '';
    return {
      ...{ context, itemIndex, tasks },
      settings: {},
      tenants: { first: tenant, payer: tenant, areSeveral },
      timeZone: meter?.plan.timeZone ?? timeZoneOf(context),
      // The money has already been spent, so record the cost even if it cannot be attributed to one task or tenant.
      isStrict: false,
      pricesIn: meter?.plan.trigger,
      readBudgets: (payer) => [
        ...inheritBudgets(context, itemIndex, payer),
        ...(meter?.budgetsOf(tasks.tasks) ?? []),
      ],
      readPrices: () => (model) => meter?.pricesOf(model),
      explainMissingTenant: () => adviceOf(tasks.tasks.length > 0).noReportedTenant,
    };
  }
}

/**
 * Returns the time zone in which budgets reset, which differs between node versions. Reported costs count towards the
 * budgets of the workflow's Rate-Limited Chat Model node, so that node's version decides.
 */
function timeZoneOf(context: IExecuteFunctions): string {
  const model = nodesOfWorkflow(context).find(isLimiter);
  return budgetTimeZone(context, model);
}

function explainUnpriced(
  { model, input, output }: CostReport,
  trigger: string | undefined,
): string {
  const prices = trigger === undefined ? '' : `, or add the model to Prices of "${trigger}"`;
  const [cause, remedy] =
    input + output === 0
      ? ['the report has no tokens', 'Enter its Cost, or Input Tokens and Output Tokens']
      : ['no price is published for it', `Enter its Cost, set the Provider option${prices}`];
  return `"${model}" is recorded without a price and is not charged to any budget, because ${cause}. ${remedy}.`;
}
