import { currentTime, readCosts, readDay, ValidationError } from '../../../../src';
import { isTool } from '../../../internals/execution';
import { field } from '../../../shared/fields';
import { DAY_MS } from '../../../shared/parameters';
import { requireRedis } from '../../credentials';
import { oneByOne, type Operation, Run } from '../../operation';

const form = {
  groupBy: field.choice('Group By', 'What to return an item for. The dearest come first.', {
    choices: {
      model: 'Model',
      queue: 'Queue',
      tenant: ['Tenant', 'The customer or user that tasks were sent for'],
      workflow: 'Workflow',
    },
    default: 'tenant',
  }),
  day: field.choice('Day', 'Days begin at 00:00 UTC and are kept for 35 days', {
    choices: { date: 'Date', today: 'Today', yesterday: 'Yesterday' },
    default: 'yesterday',
  }),
  date: field.text('Date', 'Day to return, in UTC', {
    required: true,
    placeholder: 'e.g. 2026-12-24',
    show: { day: ['date'] },
  }),
};

export const getCostsOperation: Operation = {
  name: 'Get',
  action: 'Get costs',
  description: 'Get what calls of models cost on a day, by customer, workflow, queue or model',
  toolDescription: 'Not for agents: it has the costs of all customers.',
  fields: form,
  execute: (context) =>
    oneByOne(context, async () => {
      if (isTool(context)) {
        const hint = 'Use this node in the workflow, and give the agent only what it may know.';
        throw new ValidationError('Cost: Get', 'is not for agents: it has all customers', hint);
      }
      const { values } = new Run(context, form);
      const withRedis = await requireRedis(context);
      return async (index) => {
        const { groupBy, day, date = '' } = values(index);
        const requested = day === 'date' ? date : dayBefore(day === 'today' ? 0 : 1);
        const report = await withRedis((redis) => readCosts(redis, readDay(requested)));
        const rows = {
          model: report.models,
          queue: report.queues,
          tenant: report.tenants,
          workflow: report.workflows.map(({ id, name, ...usage }) => ({
            workflow: name,
            workflow_id: id,
            ...usage,
          })),
        };
        const chosen: readonly object[] = rows[groupBy as keyof typeof rows];
        return chosen.map((row) => ({ day: report.day, ...row }));
      };
    }),
};

const dayBefore = (days: number) => new Date(currentTime() - days * DAY_MS).toISOString();
