import { startOwning } from '../process/owned';
import { integrationServers } from './integrationServers';
import { askLauncher, startLauncher, startOnce } from './launcher';
import { startRabbitMq, type RabbitMq } from './rabbitMq';
import { deleteVhost, newVhost, rabbitMqCtl } from './rabbitMqNode';

/*
 * The shared RabbitMQ has no management plugin, whose statistics would slow every test down. The few files that need
 * the management API share a second node, which starts when the first of them asks for it.
 */

type Address = Required<Pick<RabbitMq, 'node' | 'port' | 'managementUrl'>>;
type ManagementBroker = Address & Pick<RabbitMq, 'newVhost' | 'ctl'>;

/** Starts the launcher of that node. */
export function offerManagementBroker(): Promise<{ url: string; stop(): Promise<void> }> {
  // Refresh the statistics every 500 ms, so that the management API shows changes quickly.
  const settings = { collect_statistics_interval: 500 };
  return startOwning(async ({ own, stop }) => {
    const broker = startOnce(async () => {
      const { node, port, managementUrl } = await own(
        startRabbitMq({ management: true, settings }),
      );
      return { node, port, managementUrl };
    });
    const { url } = await own(startLauncher({ broker }));
    return { url, stop };
  });
}

/**
 * Provides the RabbitMQ node that has the management API, and finally deletes the vhosts that the tests have created.
 * Choose names for vhosts and users that no other file uses.
 *
 * @returns an object that is populated in `beforeAll`
 */
export function useManagementBroker(): ManagementBroker {
  const vhosts = new Set<string>();
  const rabbit: ManagementBroker = {
    ...({} as Address),
    ctl: (...args) => rabbitMqCtl(rabbit.node, args),
    async newVhost(name) {
      const url = await newVhost(rabbit.node, name);
      vhosts.add(url);
      return url;
    },
  };
  beforeAll(async () => {
    Object.assign(
      rabbit,
      await askLauncher<Address>(integrationServers().managementOffer, 'broker'),
    );
  });
  afterAll(async () => {
    for (const url of vhosts) await deleteVhost(rabbit.node, url);
  });
  return rabbit;
}
