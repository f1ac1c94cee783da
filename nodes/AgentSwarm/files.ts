import type { IExecuteFunctions } from 'n8n-workflow';

import { isTool } from '../lib/n8nInternals/runningExecution/execution';

/** The content that is sent for an input item, as a task or as a result. */
interface Sent {
  /** A reference to data that is stored elsewhere. */
  readonly ref?: unknown;
  readonly data?: unknown;
}

/**
 * Returns a function that warns, once per node run, that an item's binary files are not sent with a task. There is no
 * warning if the content already refers to stored data (a `ref` or a stored payload). There is none in an AI agent's
 * tool call either, because an LLM cannot fix the workflow.
 *
 * @param field the form field in which the user should enter the reference to the stored file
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
