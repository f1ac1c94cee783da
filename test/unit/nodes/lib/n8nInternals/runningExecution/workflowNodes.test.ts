import {
  endWithError,
  takeOwnNodes,
} from '../../../../../../nodes/lib/n8nInternals/runningExecution/workflowNodes';

test('forcing a node to stop on error in one execution does not affect other executions of the workflow', () => {
  const published = { name: 'Agent', onError: 'continueRegularOutput', retryOnFail: true };
  const start = () => {
    const execution = { workflow: { nodes: { Agent: published } } };
    takeOwnNodes(execution);
    return execution.workflow.nodes;
  };
  const [stopped, other] = [start(), start()];
  endWithError({ workflow: { nodes: stopped } }, 'Agent');
  expect(stopped.Agent).toMatchObject({
    onError: 'stopWorkflow',
    continueOnFail: false,
    retryOnFail: false,
  });
  expect([other.Agent, published]).toEqual([published, published]);
  expect(published.onError).toBe('continueRegularOutput');
});
