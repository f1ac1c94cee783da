import type { Part } from '../../../support/workflows/shapes/flow';
import { rows, set, stepServices } from './stepServices';

export const ROW = "$('Split').item.json.row";
export const ROWS = ['a', 'b', 'c'];

/** Builds nodes that output three equal items, as a node does whose service answers every row alike. */
export const equalItems = (): Part[] => [...rows(...ROWS), set('Saved', '{ success: true }')];

/** Builds a node that shows which row each response is paired with. */
export const pairs = (): Part => set('Pairs', `{ row: ${ROW}, charged: $json.charged }`);
export const PAIRED = ROWS.map((row) => ({ row, charged: row }));

/** Calls `stepServices`, and adds a service that charges rows. */
export function useShop() {
  const steps = stepServices();

  /**
   * Starts the service. It finds the row in the body, or else at the end of the URL.
   *
   * @param refusals the HTTP statuses of the first requests for a row
   */
  async function shop(refusals: Record<string, number[]>) {
    const charged: string[] = [];
    const { url, ask } = await steps.service((path, _count, body) => {
      const { row = path.slice(-1) } = JSON.parse(body || '{}') as { row?: string };
      const status = refusals[row]?.shift() ?? 200;
      if (status === 200) charged.push(row);
      return [status, status === 200 ? { charged: row } : {}];
    });
    const post = (path: string, row = ROW): Part => {
      const part = ask('Charge', 'POST', path);
      const jsonBody = `={{ { row: ${row}, at: $now } }}`;
      Object.assign(part.parameters, { sendBody: true, specifyBody: 'json', jsonBody });
      return part;
    };
    return { url, ask, post, charged: () => charged.toSorted() };
  }

  return { ...steps, shop };
}
