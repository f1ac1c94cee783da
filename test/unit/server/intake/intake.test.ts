import { readFields } from '../../../../src/base/core/validation';
import { ApiKeys } from '../../../../src/server/intake/apiKeys';
import { intakeSchema } from '../../../../src/server/intake/intakeSettings';

test.each([
  [
    { queues: { documents: { maxLength: 10 } } },
    'has an unknown field "maxLength": use max_length',
  ],
  [
    { queues: { documents: { colour: 1 } } },
    'has an unknown field "colour": use max_length, intents, strict',
  ],
  [
    { 'Public URL': 'https://a.example' },
    '--intake has an unknown field "Public URL": use public_url',
  ],
  [{ clients: { shop: { 'key-env': 'A' } } }, 'has an unknown field "key-env": use key_env'],
  [
    { clients: { shop: { key_env: 'A', Tenant: 'a' } } },
    'has an unknown field "Tenant": use tenant',
  ],
  [{ clients: { shop: { key_env: 'A', tenant: ' ' } } }, 'clients.shop.tenant is empty'],
  [{ clients: { shop: { key_env: 'A', tenant: null } } }, 'clients.shop.tenant is not a string'],
  [
    { clients: { shop: { key_env: 'A', tenant: 'a'.repeat(256) } } },
    'has more than 255 characters',
  ],
  [{ public_url: 'localhost:8780' }, 'does not start with http:// or https://'],
])('the intake settings %j are rejected: %s', (given, problem) => {
  const clients = { shop: { key_env: 'SHOP_API_KEY' } };
  const settings = { queues: { documents: {} }, clients, ...given };
  const read = () => readFields(intakeSchema, settings, () => '', '--intake');
  expect(read).toThrow(problem);
});

test('an API key mistakenly entered as key_env is not shown in the error', async () => {
  const key = 'sk-my-secret-api-key-0123456789';
  const settings = intakeSchema.parse({ queues: {}, clients: { shop: { key_env: key } } });
  const reading = ApiKeys.read(settings, {}, () => undefined);
  await expect(reading).rejects.toThrow('refers to an environment variable that is not set');
  await expect(reading).rejects.not.toThrow(key);
});

test('the intake settings accept numbers and booleans as strings, and trim the tenant', () => {
  const settings = intakeSchema.parse({
    queues: { documents: { max_length: '10k', strict: 'yes' } },
    clients: { shop: { key_env: 'A', tenant: 'acme ' } },
  });
  expect(settings).toMatchObject({
    queues: { documents: { max_length: 10_000, strict: true } },
    clients: { shop: { tenant: 'acme' } },
  });
});
