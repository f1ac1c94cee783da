import { AgentSwarmApi } from '../../credentials/AgentSwarmApi.credentials';
import { fieldTable } from './forms/fieldTable';
import { type FormField, formFields } from './forms/formFields';
import { withGenerated } from './generatedPart';
import { blocks } from './markdown';

/** Renders docs/reference/credentials.md, which lists the fields of the Agent Swarm credential. */
export function renderCredentials(): string {
  const fields = formFields(new AgentSwarmApi().properties);
  const sections = [...new Set(fields.map(sectionOf))].flatMap((section) => [
    `### ${section}`,
    fieldTable(fields.filter((field) => sectionOf(field) === section)),
  ]);
  return withGenerated('reference/credentials.md', blocks(...sections));
}

/** Returns the page section for a credential field. A toggle is listed together with the fields that it reveals. */
function sectionOf({ property: { name, displayOptions } }: FormField): string {
  const related = [name, ...Object.keys(displayOptions?.show ?? {})];
  if (related.includes('advanced')) return 'Advanced settings';
  const server = name.startsWith('redis') ? 'Redis' : 'RabbitMQ';
  return related.some((other) => other.endsWith('Tls')) ? `${server} TLS` : server;
}
