import type { CredentialDraft } from '../../test/support/n8nApi';
import type { RealProvider } from './settings';
import type { Credentials } from './workflows';
import type { World } from './world';

/** Converts the URL of a server into the fields of the pack's credential. */
export function rabbitMqCredential(text: string): CredentialDraft {
  const url = new URL(text);
  const tls = url.protocol === 'amqps:';
  return {
    name: 'RabbitMQ',
    type: 'agentSwarmRabbitMqApi',
    data: {
      hosts: `${url.hostname}:${url.port || (tls ? 5671 : 5672)}`,
      vhost: decodeURIComponent(url.pathname.slice(1)) || '/',
      username: decodeURIComponent(url.username) || 'guest',
      password: decodeURIComponent(url.password) || 'guest',
      tls,
    },
  };
}

export function redisCredential(text: string, prefix: string): CredentialDraft {
  const url = new URL(text);
  return {
    name: 'Redis',
    type: 'agentSwarmRedisApi',
    data: {
      host: url.hostname.replace(/^\[|\]$/g, ''),
      port: Number(url.port || 6379),
      database: Number(url.pathname.slice(1) || 0),
      username: decodeURIComponent(url.username),
      password: decodeURIComponent(url.password),
      tls: url.protocol === 'rediss:',
      prefix,
    },
  };
}

export function openAiCredential(name: string, apiKey: string, url: string): CredentialDraft {
  return { name, type: 'openAiApi', data: { apiKey, url } };
}

export async function createCredentials(
  { n8n, servers, names, standIn }: World,
  real: RealProvider | undefined,
): Promise<Credentials> {
  const drafts = [
    rabbitMqCredential(servers.rabbitmq.url),
    redisCredential(servers.redis.url, names.keyPrefix),
    real
      ? openAiCredential('OpenAI', real.apiKey, real.url)
      : openAiCredential('Mock LLM', 'any', standIn?.url ?? ''),
  ];
  const credentials: Credentials = {};
  for (const draft of drafts) {
    const { id, name } = await n8n.api.createCredential(draft);
    credentials[draft.type] = { id, name };
  }
  return credentials;
}
