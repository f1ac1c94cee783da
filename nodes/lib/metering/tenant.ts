import type { INodeExecutionData, ISupplyDataFunctions } from 'n8n-workflow';

import { getOrInsert, textIn } from '../../../src/internal';
import { requireValue } from '../forms/dollars';
import type { CallTasks } from './tasksOfCall';

type Context = Pick<ISupplyDataFunctions, 'getNode' | 'getNodeParameter' | 'evaluateExpression'>;

/** The default expression of the Tenant option. */
export const TENANT_OF_ITEM = '{{ $json.tenant }}';

export interface Tenants {
  /**
   * The tenant of the first input item, or empty if that item has none. The node's LLM requests use this tenant's share
   * of the rate limit.
   */
  readonly first: string;
  /** The tenant to charge. Empty if the items have several tenants, so that no tenant pays for another's requests. */
  readonly payer: string;
  readonly areSeveral: boolean;
}

/**
 * Caches `readTenants` by input item array and model node name, because a chain requests its model again for each item.
 */
const known = new WeakMap<object, Map<string, Tenants>>();

/**
 * Determines which tenants a node's LLM requests are made for. All input items are checked, because a node may use one
 * model instance for all of them (observed in n8n 2.40). The sources, in order of precedence:
 *
 * 1. the Tenant option
 * 2. the task's tenant
 * 3. the item's `tenant` field, which any upstream node could have changed
 */
export function readTenants(
  context: Context,
  itemIndex: number,
  items: readonly INodeExecutionData[],
  tasks: Pick<CallTasks, 'tenant' | 'hasSeveralTenants'>,
): Tenants {
  const { name } = context.getNode();
  const byModel = getOrInsert(known, items, () => new Map());
  const found = byModel.get(name);
  if (found) return found;
  const given = (index: number) =>
    textIn(context.getNodeParameter('options.tenant', index, null)) ?? tasks.tenant;
  // Read `json.tenant` directly, because evaluating an expression takes half a millisecond per item. An agent that runs
  // as a tool has no items, so it needs the expression.
  const [first = '', ...others] = new Set(
    items.length === 0
      ? [given(itemIndex) ?? textIn(tenantOfItem(context, itemIndex))]
      : items.map(({ json }, index) => given(index) ?? textIn(json.tenant)),
  );
  // A batch can contain tasks of several tenants. In that case the Tenant option or the items' `tenant` field must name
  // the tenant. If neither does, no tenant is charged.
  const isNamed = items.length === 0 ? given(itemIndex) !== undefined : first !== '';
  const isUnclear = tasks.hasSeveralTenants === true && !isNamed;
  const areSeveral = others.length > 0 || isUnclear;
  const tenants = { first, payer: areSeveral ? '' : first, areSeveral };
  byModel.set(name, tenants);
  return tenants;
}

/** @throws ValidationError if the Tenant option has a custom expression that returns no value */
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
    // There is no item data to evaluate against, for example before the first run.
    return undefined;
  }
}
