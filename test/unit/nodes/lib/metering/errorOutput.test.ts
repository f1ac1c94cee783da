import { NodeMeter } from '../../../../../nodes/lib/metering/nodeMeter';

interface Case {
  readonly node?: object;
  readonly tasks?: object;
  readonly trigger?: string;
}

test.each<[string, boolean, Case]>([
  ['a chat', true, {}],
  [
    'an agent that continues at its regular output',
    false,
    { node: { onError: 'continueRegularOutput' } },
  ],
  ['an agent with a fallback model', false, { node: { parameters: { needsFallback: true } } }],
  ['a task', false, { tasks: { tasks: [{}] } }],
  ['a task that cannot be found', false, { tasks: { hiddenBy: 'execution_record' } }],
  ["a worker's test run", false, { trigger: 'n8n-nodes-agent-swarm.agentSwarmTrigger' }],
])(
  "%s may continue after a budget's rejection: %s",
  (_what, expected, { node, tasks, trigger = 'chatTrigger' }) => {
    const context = {
      getNode: () => ({ onError: 'continueErrorOutput', parameters: {}, ...node }),
      getExecutionContext: () => ({ triggerNode: { type: trigger } }),
    };
    const source = { context, tasks: { tasks: [], ...tasks }, allowsErrorOutput: true };
    expect(NodeMeter.prototype.handlesRejection.call({ source })).toBe(expected);
  },
);
