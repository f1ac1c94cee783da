import {
  type IDataObject,
  type ISupplyDataFunctions,
  NodeConnectionTypes,
  type NodeOperationError,
} from 'n8n-workflow';

/** The entry of a call in the execution view. */
export interface Entry {
  ended(facts: IDataObject): void;
  refused(error: NodeOperationError): void;
}

export interface View {
  enter(facts: IDataObject): Entry;
}

type Context = Pick<ISupplyDataFunctions, 'addInputData' | 'addOutputData'>;

/** Shows each call as one run of the sub-node: its estimate as input, its result as output. */
export function executionView(context: Context): View {
  const type = NodeConnectionTypes.AiLanguageModel;
  return {
    enter(facts) {
      const { index } = context.addInputData(type, [[{ json: facts }]]);
      return {
        ended: (more) => context.addOutputData(type, index, [[{ json: { ...facts, ...more } }]]),
        refused: (error) => context.addOutputData(type, index, error),
      };
    },
  };
}
