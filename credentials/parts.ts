import type { ICredentialDataDecryptedObject, INodeProperties } from 'n8n-workflow';

import { rabbitMqFields } from './rabbitMqFields';
import { redisFields } from './redisFields';

/**
 * The fields of one server in the Agent Swarm credential. They are those of the server's legacy credential, with the
 * server in front of each name and label: `host` is stored as `redisHost` and shown as "Redis Host". They are not nested
 * in a collection, because n8n would not redact the passwords there, and CREDENTIALS_OVERWRITE_DATA could not set single fields.
 */
export class CredentialPart {
  /** With the final labels, but without the prefix in their names. */
  readonly fields: readonly INodeProperties[];

  constructor(
    server: string,
    private readonly prefix: string,
    fields: readonly INodeProperties[],
  ) {
    this.fields = fields.map((field) => ({
      ...field,
      displayName: `${server} ${field.displayName}`,
    }));
  }

  storedName(name: string): string {
    return this.prefix + name.charAt(0).toUpperCase() + name.slice(1);
  }

  /** The fields as the credential declares them. */
  properties(): INodeProperties[] {
    return this.fields.map(({ name, displayOptions, ...field }) => ({
      ...field,
      name: this.storedName(name),
      ...(displayOptions?.show && { displayOptions: { show: this.toStored(displayOptions.show) } }),
    }));
  }

  /** Adds the prefix to each key. */
  toStored<T>(values: Readonly<Record<string, T>>): Record<string, T> {
    return Object.fromEntries(
      Object.entries(values).map(([name, value]) => [this.storedName(name), value]),
    );
  }

  /** This server's values in a stored credential, without the prefix. */
  fromStored(data: ICredentialDataDecryptedObject): ICredentialDataDecryptedObject {
    const values = this.fields.map(({ name }) => [name, data[this.storedName(name)]]);
    return Object.fromEntries(values) as ICredentialDataDecryptedObject;
  }
}

/** The default must be empty: n8n stores no default values, and restores them whenever it reads a credential. */
const OPTIONAL_HOSTS: Partial<INodeProperties> = {
  default: '',
  required: false,
  placeholder: 'e.g. localhost:5672',
  hint: 'Needed for tasks. For rate limits and budgets alone, leave empty and fill in only Redis below.',
};

export const REDIS_PART = new CredentialPart('Redis', 'redis', redisFields);

export const RABBITMQ_PART = new CredentialPart(
  'RabbitMQ',
  'rabbitMq',
  rabbitMqFields.map((field) => (field.name === 'hosts' ? { ...field, ...OPTIONAL_HOSTS } : field)),
);
