import { stat } from 'node:fs/promises';
import { join } from 'node:path';

import { SCRIPT } from '../support/compose/project';
import { INSTALLER, PACKAGE, SERVERS, useProjects } from '../support/compose/useProjects';

const { projectOf } = useProjects();

test.each([
  ['single', 'compose.yaml', ['n8n'], '/home/node', 1000],
  ['queue', 'docker-compose.yml', ['editor', 'hooks', 'jobs'], '/home/node', 1000],
  ['custom', 'compose.yml', ['n8n'], '/data', 1234],
])(
  'in the project "%s", every n8n service gets the package and the servers, and keeps its settings',
  async (example, file, names, home, uid) => {
    const project = await projectOf(example, {}, file);
    const before = await project.services();
    await project.run('sh', SCRIPT);
    await project.install();
    const after = await project.services();
    for (const [name, service] of Object.entries(before)) {
      if (names.includes(name)) expect(after[name]).toMatchObject(service);
      else expect(after[name]).toEqual(service);
    }
    expect(JSON.stringify(after[INSTALLER])).not.toContain('selinux');
    for (const name of names) {
      expect(after[name]).toMatchObject({
        environment: { N8N_UNVERIFIED_PACKAGES_ENABLED: 'true' },
        stop_grace_period: '40s',
        depends_on: { [INSTALLER]: { condition: 'service_completed_successfully' } },
      });
      const { networks = {}, volumes = [], depends_on: needs } = after[name] ?? {};
      // No added service may keep n8n from starting, not even a dashboard whose port is taken.
      for (const added of [INSTALLER, ...SERVERS]) expect(needs?.[added]?.required).toBe(false);
      expect(after['agent-swarm']?.depends_on?.[name]?.required).toBe(false);
      expect(networks).toEqual(before[name]?.networks);
      for (const server of SERVERS) {
        expect(after[server]?.networks).toHaveProperty(Object.keys(networks));
      }
      const nodes = `${home}/.n8n/nodes`;
      const { source = '', target = '' } = volumes.find((it) => nodes.startsWith(it.target)) ?? {};
      const mounted = source.startsWith('/') ? source : join(project.volumes, source);
      for (const path of ['', 'node_modules', `${PACKAGE}/node_modules/ioredis/package.json`]) {
        const found = await stat(join(nodes.replace(target, mounted), path));
        // Only root can give files to another user.
        expect([path, found.uid]).toEqual([path, process.getuid?.() || uid]);
      }
    }
  },
);

test('an n8n service gets ten seconds more to stop than its shutdown timeout, unless it has a longer time', async () => {
  const cases = {
    shorter: [{ stop_grace_period: '15s' }, '40s'],
    milliseconds: [{ stop_grace_period: '500ms' }, '40s'],
    longer: [{ stop_grace_period: '1m5s' }, '1m5s'],
    hour: [{ stop_grace_period: '1h' }, '1h0m0s'],
    patient: [{ environment: { N8N_GRACEFUL_SHUTDOWN_TIMEOUT: 300 } }, '5m10s'],
    blank: [{ environment: { N8N_GRACEFUL_SHUTDOWN_TIMEOUT: '' } }, '40s'],
    worker: [{ command: 'worker', environment: { QUEUE_WORKER_TIMEOUT: 120 } }, '2m10s'],
  } as const;
  const n8n = { image: 'n8nio/n8n', volumes: ['data:/home/node/.n8n'] };
  const services = Object.fromEntries(
    Object.entries(cases).map(([name, [settings]]) => [name, { ...n8n, ...settings }]),
  );
  const project = await projectOf('single', {
    'compose.yaml': JSON.stringify({ services, volumes: { data: {} } }),
  });
  await project.run('sh', SCRIPT);
  const after = await project.services();
  for (const [name, [, expected]] of Object.entries(cases)) {
    expect([name, after[name]?.stop_grace_period]).toEqual([name, expected]);
  }
});
