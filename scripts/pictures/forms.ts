import type { IDataObject } from 'n8n-workflow';
import type { Locator, Page } from 'playwright-core';

import { byName } from '../demo/workflows';
import { ndvOf, openNode } from '../../test/support/browser/editorSteps';
import { builtIn, draft, inTurn, type NodeDraft } from '../../test/support/nodes/workflowNodes';
import { capture, fieldsOf, settle } from './camera';
import { type KnownCredentials, type Picture, type Pictures, show } from './studio';
import { fanOutAndJoin, modelOf, ownNode } from './workflows';

interface Form {
  readonly node: (known: KnownCredentials) => NodeDraft;
  /** The node's input item, from which n8n previews the values of expressions. */
  readonly input?: IDataObject;
  /** Crops the form to the span of the fields with these labels. By default, the whole form is shown. */
  readonly labels?: readonly (string | RegExp)[];
}

const fieldCalled = (page: Page, label: string | RegExp): Locator =>
  ndvOf(page)
    .getByTestId('parameter-item')
    .filter({ has: page.getByText(label, { exact: true }), visible: true })
    .first();

const formOf =
  ({ node: build, input, labels }: Form): Picture =>
  async (studio, name) => {
    const { page, known } = studio;
    const node = build(known);
    const fed = (json: IDataObject) => ({
      ...draft(name, [builtIn('Start', 'manualTrigger', 1), node], inTurn('Start', node.name)),
      pinData: { Start: [{ json }] },
    });
    await show(studio, input ? fed(input) : draft(name, [node], []), { width: 1500, height: 1600 });
    await openNode(page, node.name);
    await fieldsOf(page).waitFor();
    await settle(page);
    const parts = labels?.map((label) => fieldCalled(page, label)) ?? [fieldsOf(page)];
    await capture(page, name, parts, { left: 15, right: 15, top: 10, bottom: 10 });
  };

const trigger = (queue: string, parameters: object) => (known: KnownCredentials) =>
  ownNode(known, 'Agent Swarm Trigger', 'agentSwarmTrigger', {
    queue: byName(queue),
    ...parameters,
  });

const dispatch = (queue: string, parameters: object) => (known: KnownCredentials) =>
  ownNode(known, 'Dispatch', 'agentSwarm', { queue: byName(queue), ...parameters });

/** Node forms, filled in with the values that the guides use. */
export const FORMS: Pictures = {
  'form-dispatch': formOf({
    node: dispatch('documents', {}),
    input: { text: 'Invoices are due in 30 days.' },
    labels: ['Resource', 'Options'],
  }),
  'form-idempotency-key': formOf({
    node: dispatch('orders', { deduplicateBy: 'task_id', taskId: '=order-{{ $json.id }}' }),
    input: { id: 7, total: 129 },
    labels: ['Deduplicate By', /^A task with the same value/],
  }),
  'form-retries': formOf({
    node: trigger('documents', {
      retries: {
        ifRunFails: 'retry',
        retryFrom: 'last_write',
        maxAttempts: 5,
        initialBackoffSeconds: 10,
      },
    }),
    labels: ['Retries'],
  }),
  'form-budget': formOf({
    node: trigger('documents', { budget: { maxCostPerDay: 20, maxCostPerTask: 0.5 } }),
    labels: ['Budget'],
  }),
  'form-conversations': formOf({
    node: trigger('chats', {
      options: {
        conversations: {
          values: { conversationFrom: 'data.message.chat.id', textFrom: 'data.message.text' },
        },
      },
    }),
    labels: ['Options'],
  }),
  'form-tenants': formOf({
    node: trigger('customers', { tenants: { values: { tenantAtOnce: 2 } } }),
    labels: ['Tenants'],
  }),
  'form-limits': formOf({
    node: (known) =>
      ownNode(known, 'Rate-Limited Chat Model', 'rateLimitedChatModel', {
        limits: { requestsPerMinute: 500, tokensPerMinute: 200_000, requestsPerDay: 10_000 },
      }),
    labels: ['Limits'],
  }),
  'form-flex': formOf({
    node: (known) => modelOf(known, { serviceTier: 'flex' }),
    labels: ['Model', 'Options'],
  }),
  'swarm-fan-out': formOf({
    node: (known) =>
      fanOutAndJoin(known).parent.nodes.find(({ name }) => name === 'Fan Out') as NodeDraft,
    input: { text: '["Wind power", "Solar power"]' },
    labels: ['Operation', 'Options'],
  }),
};
