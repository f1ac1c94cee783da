import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';

import { parse } from 'yaml';

import { listFolder } from '../support/data/repositoryFiles';

const ROOT = join(__dirname, '../..');
const read = (file: string) => readFileSync(join(ROOT, file), 'utf8');

const NOT_WRITTEN = ['.git', 'node_modules', 'dist', 'coverage', 'test-results'];
function filesIn(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true })
    .filter(({ name }) => !NOT_WRITTEN.includes(name) && !/\.(png|tgz|gz)$/.test(name))
    .flatMap((entry) => {
      const path = join(folder, entry.name);
      return entry.isDirectory() ? filesIn(path) : entry.isFile() ? [path] : [];
    });
}

/**
 * Matches `agent-swarm` or `n8n-nodes-agent-swarm` as a registry package name, but not as part of a path or tarball
 * name.
 */
const NAME = String.raw`(?<![\w/.-])(?:n8n-nodes-)?agent-swarm(?![\w/-])`;
const FROM_REGISTRY = [
  String.raw`\b(?:npx|pnpx|bunx|(?:npm|pnpm|yarn|bun) (?:i|install|add|exec|x|dlx|global|update))\b[^\n\`|;&]*${NAME}`,
  String.raw`N8N_COMMUNITY_PACKAGES\b.*${NAME}`,
  String.raw`Settings ?(?:>|→) ?Community nodes`,
  String.raw`npmjs\.com/package/(?:${NAME.replace(/^\(\?<!.*?\)/, '')}|\$\{name)`,
].map((source) => new RegExp(source, 'i'));
const usesRegistry = (line: string) => FROM_REGISTRY.some((pattern) => pattern.test(line));

test.each([
  ['npx n8n-nodes-agent-swarm top', true],
  ['npx --yes agent-swarm@latest top', true],
  ['RUN npm install --prefix /nodes n8n-nodes-agent-swarm', true],
  ['N8N_COMMUNITY_PACKAGES: \'[{"name":"n8n-nodes-agent-swarm"}]\'', true],
  ['https://www.npmjs.com/package/n8n-nodes-agent-swarm', true],
  ['npm install --prefix ~/.n8n/nodes ./n8n-nodes-agent-swarm-1.2.0.tgz', false],
  ['npm uninstall n8n-nodes-agent-swarm', false],
])(
  'the check for references to this package on npm evaluates the line "%s" as %s',
  (line, expected) => {
    expect(usesRegistry(line)).toBe(expected);
  },
);

test('no file tells users to install or run the package by its unclaimed npm name', () => {
  const found = filesIn('')
    .filter((file) => file !== relative(ROOT, __filename))
    .flatMap((file) =>
      read(file)
        .replaceAll('\\\n', '')
        .split('\n')
        .filter(usesRegistry)
        .map((line) => `${file}: ${line}`),
    );
  expect(found).toEqual([]);
});

interface Step {
  readonly uses?: string;
  readonly run?: string;
  readonly with?: Record<string, unknown>;
}

interface Job {
  readonly needs?: string;
  readonly permissions?: unknown;
  readonly steps?: Step[];
}

const installsWithScripts = (script: string) =>
  script
    .split('\n')
    .filter((line) => /\bnpm (ci|i|install|publish)\b(?!.*--ignore-scripts)/.test(line));

describe.each(listFolder(join(ROOT, '.github/workflows')))('the GitHub workflow %s', (name) => {
  const file = `.github/workflows/${name}`;
  const workflow = parse(read(file)) as { permissions: unknown; jobs: Record<string, Job> };
  const jobs = Object.values(workflow.jobs);
  const steps = jobs.flatMap((job) => job.steps ?? []);

  test('has read-only permissions by default, and exposes no secrets to forks', () => {
    expect(workflow.permissions).toEqual({ contents: 'read' });
    expect(read(file)).not.toMatch(/pull_request_target|workflow_run|write-all/);
  });

  test("uses only GitHub's own actions, each pinned to a commit", () => {
    for (const uses of steps.flatMap((step) => step.uses ?? [])) {
      expect(uses).toMatch(/^actions\/[\w-]+@[0-9a-f]{40}$/);
    }
  });

  test('leaves no token in a checkout, and runs no install scripts', () => {
    for (const step of steps.filter(({ uses }) => uses?.startsWith('actions/checkout@'))) {
      expect(step.with).toMatchObject({ 'persist-credentials': false });
    }
    expect(steps.flatMap(({ run = '' }) => installsWithScripts(run))).toEqual([]);
  });

  test('uses secrets and write permissions only in jobs that do nothing but publish the release', () => {
    const trusted = jobs.filter((job) => /"write"|secrets\./.test(JSON.stringify(job)));
    for (const { uses, run = '' } of trusted.flatMap((job) => job.steps ?? [{ uses: 'a call' }])) {
      if (uses) expect(uses).toMatch(/^actions\/(download-artifact|setup-node)@/);
      for (const line of run.split('\n').filter(Boolean)) {
        expect(line).toMatch(
          /^(gh release create|npm publish|docker login|skopeo (copy|inspect)) [^&;]*$/,
        );
      }
    }
  });
});

test('the release uses no stored token, and publishes nothing until it has started the image', () => {
  const text = read('.github/workflows/release.yml');
  const { jobs } = parse(text) as { jobs: Record<string, Job> };
  const stepsBefore = ({ needs = '' }: Job): Step[] => {
    const earlier = jobs[needs];
    return earlier ? [...stepsBefore(earlier), ...(earlier.steps ?? [])] : [];
  };
  const publishing = Object.values(jobs).filter(({ permissions }) => permissions);
  expect(publishing).toHaveLength(3);
  for (const job of publishing) {
    expect(JSON.stringify(stepsBefore(job))).toContain('try-compose.sh add-agent-swarm.sh');
  }
  expect(text).not.toContain('secrets.');
});

test('install scripts of dependencies are disabled in the Dockerfiles and .npmrc', () => {
  expect(installsWithScripts(read('examples/deploy/Dockerfile'))).toEqual([]);
  expect(installsWithScripts(read('compose/Dockerfile'))).toEqual([]);
  expect(read('.npmrc')).toMatch(/^ignore-scripts=true$/m);
});
