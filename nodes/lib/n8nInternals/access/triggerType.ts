/** Whether a node type is Agent Swarm Trigger. Its prefix depends on how n8n has loaded the package. */
export const isTaskTrigger = (type: string | undefined): boolean =>
  type?.endsWith('.agentSwarmTrigger') ?? false;
