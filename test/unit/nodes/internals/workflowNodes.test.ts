import { endWithError, takeOwnNodes } from '../../../../nodes/internals/workflowNodes';

test('an execution that ends with an error changes no other one of the same workflow', () => {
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
