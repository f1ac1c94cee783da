import { type Fields, fieldsIn, isObject } from '../../../../src/internal';
import { wrapMethod } from '../access/wrapMethod';

/** What a node has read from its form, with all expressions evaluated. */
export interface NodeReads {
  readonly parameters: [name: unknown, value: unknown][];
  readonly credentials: Fields[];
}

/** Records the parameters and credentials that a node reads from now on. n8n creates a new context for each run. */
export function recordReads(context: object): NodeReads {
  const reads: NodeReads = { parameters: [], credentials: [] };
  // Record copies, because some nodes change the objects that they have read.
  wrapMethod(context, 'getNodeParameter', ([name], original) => {
    const value = original();
    reads.parameters.push([name, isObject(value) ? { ...value } : value]);
    return value;
  });
  wrapMethod(context, 'getCredentials', async (_given, original) => {
    const credential = await original();
    reads.credentials.push({ ...fieldsIn(credential) });
    return credential;
  });
  return reads;
}
