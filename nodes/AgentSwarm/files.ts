import type { IExecuteFunctions } from 'n8n-workflow';

import { isTool } from '../internals/execution';

/** What goes on in the place of an item. */
interface Sent {
  /** Where its data is. */
  readonly ref?: unknown;
  readonly data?: unknown;
}

/**
 * Says that the files of items do not go on with them, unless what is sent names where they are. Once for all items;
 * not to a model, which cannot change the workflow.
 *
 * @param field where a person enters the claim of a stored file
 */
export function fileWatcher(
  context: IExecuteFunctions,
  field: 'Ref' | 'Data' | 'Result',
): (index: number, sent: Sent) => void {
  const items = context.getInputData();
  let isDone = isTool(context);
  return (index, { ref, data }) => {
    const [file] = Object.values(items[index]?.binary ?? {});
    if (isDone || !file || ref != null || JSON.stringify(data ?? null).includes('claim:')) return;
    isDone = true;
    const name = file.fileName ? `The file "${file.fileName}"` : 'The file of this item';
    context.addExecutionHints?.({
      message: `${name} is not sent with the task, which can only contain JSON. Store it with Payload: Store before this node, and enter its claim in ${field}.`,
      location: 'outputPane',
      type: 'warning',
    });
  };
}
