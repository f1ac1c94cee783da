/**
 * Preloaded into a real n8n to simulate a future version whose internal APIs have changed. For a workflow named
 * "without <id>", the internal API with that ID is unavailable. The IDs are listed in nodes/lib/n8nInternals/access/catalog.ts. Other
 * workflows run as usual.
 */
const Module = require('node:module');

const lacks = ({ name }, internal) => name?.startsWith(`without ${internal}`);

/** Replaces a method. The replacement gets the bound original and the arguments. */
function override({ prototype }, method, replacement) {
  const original = prototype[method];
  prototype[method] = function (...args) {
    return replacement.call(this, () => original.apply(this, args), ...args);
  };
}

function changeCore({ ExecuteContext, SupplyDataContext, TriggerContext, WorkflowExecute }) {
  override(TriggerContext, 'getWorkflowSettings', function (original) {
    if (lacks(this.workflow, 'execution_lookup')) delete this.additionalData.getRunExecutionData;
    return original();
  });
  override(WorkflowExecute, 'executeNode', (original, workflow, node, ...rest) => {
    const isSkipped = lacks(workflow, 'trigger_execute') && node.type.endsWith('Trigger');
    const inputData = rest[7];
    if (lacks(workflow, 'node_types'))
      Object.defineProperty(workflow, 'nodeTypes', { writable: false });
    if (lacks(workflow, 'sub_executions'))
      Object.defineProperty(rest[2], 'executeWorkflow', { writable: false });
    return isSkipped ? { data: inputData.main } : original();
  });
  override(ExecuteContext, 'getExecutionContext', function (original) {
    return lacks(this.workflow, 'execution_events') ? { ...original() } : original();
  });
  override(SupplyDataContext, 'getWorkflowDataProxy', function (original) {
    return lacks(this.workflow, 'trigger_items') ? {} : original();
  });
  // Alter the model that n8n passes to Rate-Limited Chat Model.
  override(SupplyDataContext, 'getInputConnectionData', async function (original) {
    const model = await original();
    if (lacks(this.workflow, 'model_identity')) model.clientConfig = undefined;
    if (lacks(this.workflow, 'model_retries')) {
      for (const { caller } of [model, model.completions, model.responses])
        delete caller.onFailedAttempt;
    }
    return model;
  });
  // Alter the model that n8n passes to a root node, such as an agent or chain.
  override(ExecuteContext, 'getInputConnectionData', async function (original, type) {
    const found = await original();
    for (const model of type === 'ai_languageModel' ? [found].flat() : []) {
      if (lacks(this.workflow, 'model_callbacks')) model.callbacks = undefined;
      if (lacks(this.workflow, 'model_methods')) delete model._generate;
    }
    return found;
  });
}

function changeWaitingWebhooks({ WaitingWebhooks }) {
  override(WaitingWebhooks, 'disableNode', (original, { workflowData }) => {
    if (!lacks(workflowData, 'resume_node')) original();
  });
}

const changed = new Set();
const load = Module._load;
Module._load = function (request, ...rest) {
  const exports = load.call(this, request, ...rest);
  let change;
  if (request === 'n8n-core') change = changeCore;
  if (request.endsWith('/waiting-webhooks')) change = changeWaitingWebhooks;
  if (change && !changed.has(change)) {
    changed.add(change);
    change(exports);
  }
  return exports;
};
