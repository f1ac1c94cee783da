import type { ICredentialDataDecryptedObject, INodeProperties } from 'n8n-workflow';

import { readServerUrl, textIn, ValidationError } from '../../../src/internal';

/**
 * If a credential's host field holds a URL, returns the credential as if each part of the URL had been entered in its
 * own field. The other fields supply what the URL leaves out.
 *
 * @param hostField the name of the host field that the form shows
 * @throws ValidationError if the URL is invalid, or contradicts a field that the user has changed
 */
export function expandUrl(
  server: 'rabbitmq' | 'redis',
  hostField: string,
  data: ICredentialDataDecryptedObject,
  fields: readonly INodeProperties[],
): ICredentialDataDecryptedObject {
  const text = textIn(data[hostField]);
  if (!text?.includes('://')) return data;
  const fieldOf = (name: string) => fields.find((field) => field.name === name);
  const labelOf = (name: string) => fieldOf(name)?.displayName ?? name;
  const { hosts, tls, settings, unsupported } = readServerUrl(server, text, labelOf(hostField));
  if (unsupported[0]) {
    const hint = 'Remove it from the URL, and use the other fields for such settings.';
    throw new ValidationError(
      labelOf(hostField),
      `has the unsupported parameter ${unsupported[0]}`,
      hint,
    );
  }
  if (hostField === 'nodes' && settings.database) {
    const hint = 'Remove it from the URL: a Cluster has only database 0.';
    throw new ValidationError(labelOf(hostField), 'names a database', hint);
  }
  for (const [name, value] of Object.entries(settings)) {
    const compatible = [undefined, textIn(fieldOf(name)?.default), textIn(value)];
    if (compatible.includes(textIn(data[name]))) continue;
    throw new ValidationError(
      labelOf(name),
      `differs from the URL in ${labelOf(hostField)}`,
      `Clear ${labelOf(name)}, or remove that part from the URL.`,
    );
  }
  // Leave out an empty password, so that `amqp://localhost` logs in as guest, as it does in other clients.
  const { password, ...others } = data;
  return {
    ...others,
    ...(password && { password }),
    ...settings,
    ...(tls && { tls }),
    [hostField]: hosts.map(({ host, port }) => `[${host}]${port ? `:${port}` : ''}`).join(),
  };
}
