import type { INodeExecutionData, ISupplyDataFunctions } from 'n8n-workflow';

import { textIn } from '../../src';
import { requireValue } from '../shared/dollars';
import type { CallTasks } from './tasksOfCall';

type Context = Pick<ISupplyDataFunctions, 'getNode' | 'getNodeParameter' | 'evaluateExpression'>;

/** The default of the option Tenant. */
export const TENANT_OF_ITEM = '{{ $json.tenant }}';

export interface Tenants {
  /** Of the first item, for Max Share per Tenant. Empty for none. */
  readonly first: string;
  /** Who pays. Empty when the items have several tenants: nobody may pay for the requests of others. */
  readonly payer: string;
  readonly areSeveral: boolean;
}

/** By the items of a node, and by the name of its model. A chain asks for its model again for each item. */
const known = new WeakMap<object, Map<string, Tenants>>();

/**
 * The tenants of a node's requests. A node asks for its model with its first item and uses it for all (seen in n8n 2.40).
 * The option Tenant comes first, then the task, and only then the item, because any node may replace the item.
 */
export function readTenants(
  context: Context,
  itemIndex: number,
  items: readonly INodeExecutionData[],
  tasks: Pick<CallTasks, 'tenant' | 'hasSeveralTenants'>,
): Tenants {
  const { name } = context.getNode();
  const byModel = known.get(items) ?? new Map<string, Tenants>();
  known.set(items, byModel);
  const found = byModel.get(name);
  if (found) return found;
  const given = (index: number) =>
    textIn(context.getNodeParameter('options.tenant', index, null)) ?? tasks.tenant;
  // An agent that is a tool has no items. Items are read directly, because an expression takes half a millisecond.
  const [first = '', ...others] = new Set(
    items.length === 0
      ? [given(itemIndex) ?? textIn(tenantOfItem(context, itemIndex))]
      : items.map(({ json }, index) => given(index) ?? textIn(json.tenant)),
  );
  // Of a batch, only the option or the items can tell that a request is for one tenant.
  const isNamed = items.length === 0 ? given(itemIndex) !== undefined : first !== '';
  const isUnclear = tasks.hasSeveralTenants === true && !isNamed;
  const areSeveral = others.length > 0 || isUnclear;
  const tenants = { first, payer: areSeveral ? '' : first, areSeveral };
  byModel.set(name, tenants);
  return tenants;
}

/** @throws ValidationError if the user's own expression in the option Tenant has no value */
export function requireTenantOption(context: Context, itemIndex: number): void {
  const read = (options?: { rawExpressions: true }): unknown =>
    context.getNodeParameter('options.tenant', itemIndex, null, options);
  const raw = read({ rawExpressions: true });
  if (raw !== `=${TENANT_OF_ITEM}`) requireValue(raw, read(), 'Tenant');
}

function tenantOfItem(context: Context, itemIndex: number): unknown {
  try {
    return context.evaluateExpression(TENANT_OF_ITEM, itemIndex);
  } catch {
    // The item has no data, as before the first run.
    return undefined;
  }
}
