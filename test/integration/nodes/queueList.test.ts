import type { ILoadOptionsFunctions, INodeListSearchResult } from 'n8n-workflow';

import { searchConsumedQueues, searchQueues } from '../../../nodes/lib/forms/queueFields';
import { connectPlainBroker, type PlainBroker } from '../../support/clients/plainRabbitmq';
import { redisForm } from '../../support/servers/redisAddress';
import { useServers } from '../../support/engine/world';
import { useManagementBroker } from '../../support/servers/managementBroker';
import { at, type Form } from './pressing';

/** Mocks the context in which the n8n editor loads a dropdown list, with `credential` selected on the node. */
const asking = (credential: Form) =>
  ({
    getCredentials: async () => credential,
    getNode: () => ({}),
  }) as unknown as ILoadOptionsFunctions;

const names = ({ results }: INodeListSearchResult) => results.map(({ value }) => value);

describe('the list of queues in RabbitMQ', () => {
  const rabbit = useManagementBroker();
  let plain: PlainBroker;
  let form: Form;
  beforeAll(async () => {
    const url = await rabbit.newVhost('a/b');
    plain = await connectPlainBroker(url, rabbit.node);
    form = { hosts: at(rabbit.port), vhost: 'a/b', managementUrl: rabbit.managementUrl };
    const made = ['documents', 'documents.dead', 'documents.lane.0', 'swarm.undeliverable'];
    const delays = ['swarm.delay.00', 'swarm.wait.00', 'swarm.return.documents'];
    for (const name of [...made, ...delays, 'Invoices', 'swarm.own']) {
      await plain.declare(name, {});
    }
  });
  afterAll(() => plain?.close());

  const search = (filter?: string, page?: string, credential = form) =>
    searchQueues.call(asking(credential), filter, page);

  it('contains the queues of the virtual host, except the internal queues of the package', async () => {
    expect(names(await search())).toEqual(['Invoices', 'documents', 'swarm.own']);
  });

  it('is filtered by a literal substring of the name', async () => {
    expect(names(await search('cumen'))).toEqual(['documents']);
    expect(names(await search('d.c'))).toEqual([]);
  });

  it('is paginated without empty pages', async () => {
    const many = Array.from({ length: 230 }, (_, index) => `b${String(index).padStart(3, '0')}`);
    const dead = many.slice(0, 120).map((name) => `a${name}.dead`);
    for (const name of [...many, ...dead]) await plain.declare(name, {});
    const seen: unknown[] = [];
    let token: string | undefined;
    do {
      const page: INodeListSearchResult = await search('b', token);
      expect(page.results).not.toEqual([]);
      seen.push(...names(page));
      token = page.paginationToken;
    } while (token !== undefined);
    expect(seen).toEqual(many);
  });
});

describe('the list of queues used by triggers', () => {
  const world = useServers({ per: 'file' });
  beforeAll(async () => {
    for (const queue of ['mails', 'documents']) await (await world.consume({ queue })).close();
  });

  it('is read from Redis, without RabbitMQ', async () => {
    const context = asking(redisForm(world.redis));
    expect(names(await searchConsumedQueues.call(context))).toEqual(['documents', 'mails']);
    expect(names(await searchConsumedQueues.call(context, 'MAIL'))).toEqual(['mails']);
  });

  it('is used instead of the RabbitMQ queue list when there is no Management URL', async () => {
    const context = asking({ ...redisForm(world.redis), hosts: 'never-asked' });
    expect(names(await searchQueues.call(context, 'doc'))).toEqual(['documents']);
  });
});
