import { manualPage } from '../../../credentials/manual';

const RELEASED = {
  name: 'n8n-nodes-agent-swarm',
  version: '1.2.3',
  repository: { url: 'git+https://github.com/some/where.git' },
};

test('the help link of a released package leads to the page of the manual in the same version', () => {
  expect(manualPage('servers.md#credentials', RELEASED)).toBe(
    'https://github.com/some/where/blob/v1.2.3/docs/servers.md#credentials',
  );
});

test('the help link of a package without a repository leads to n8n, not to a name that anyone can register', () => {
  expect(manualPage('servers.md', { ...RELEASED, repository: undefined })).toBe(
    'https://docs.n8n.io/credentials/',
  );
});
