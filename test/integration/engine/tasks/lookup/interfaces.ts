import type { IDataObject } from 'n8n-workflow';

import type { TaskReport } from '../../../../../src/engine/tasks/lookup/getTask';
import { redisOf, runCli } from '../../../../support/clients/cli';
import type { NodeRunner } from '../../../../support/nodes/useNodeRunner';
import type { World } from '../../../../support/engine/world';
import { hiddenFieldsOf, textOf, type Visitor } from '../../../../support/clients/dashboardVisitor';
import type { Name } from './scenes';

/** Puts a name to one interface, and returns the answer as one line. */
export type Ask = (name: Name) => Promise<string | undefined>;

export interface Interfaces {
  readonly reads: Record<string, Ask>;
  readonly changes: Record<string, Ask>;
}

const plain = (html = '') => textOf(new Response(html)).then((text) => text.trim());
const firstSentence = (text: string) => text.split('. ')[0] ?? '';
const words = (...parts: unknown[]) => parts.filter(Boolean).join(' ');

function formatReport({ key, state, waits_for: wait, history, conversation }: TaskReport): string {
  const events = history.map(({ event, error }) => words(event, error && `"${error}"`));
  return words(
    `${key}: ${state}`,
    wait && `for ${wait}`,
    conversation && `in ${conversation.chat_id} (${conversation.waiting_messages} waiting)`,
    events.length > 0 && `[${events.join(', ')}]`,
  );
}

export function interfacesOf(
  { world, n8n, visitor }: { world: World; n8n: NodeRunner; visitor: Visitor },
  queue: string,
): Interfaces {
  const node =
    (operation: string, typeVersion: number, format: (json: never) => string): Ask =>
    async ({ name: key, ...given }) => {
      const isCancel = operation === 'cancel';
      const options = { ...given, ...(isCancel && { includeResult: true }) };
      const parameters = { resource: 'task', operation, task: 'key', queue, key, options };
      const { items, error } = await n8n.run({ parameters, typeVersion, items: [{ json: {} }] });
      return error ? `error: ${error.message}` : format(items[0]?.json as never);
    };

  const cli =
    (more: string[], format: (out: string) => string): Ask =>
    async ({ name, keyType, tenant }) => {
      const flags = [
        ...(keyType ? ['--key-type', keyType] : []),
        ...(tenant ? ['--tenant', tenant] : []),
      ];
      const args = ['task', name, '--queue', queue, ...flags, ...more, ...redisOf(world)];
      const { code, out, error } = await runCli(args);
      return words(code !== 0 && `exit ${code}`, error ? firstSentence(error) : format(out));
    };
  const formatJson = (out: string) =>
    (JSON.parse(out) as TaskReport[]).map(formatReport).join('; ');

  /** The search field and `queue retry-now` take a bare name. */
  const bare =
    (ask: (name: string) => Promise<string>): Ask =>
    async ({ name, keyType, tenant }) =>
      keyType || tenant ? undefined : await ask(name);
  const search = (name: string) => visitor.html(`task?key=${encodeURIComponent(name)}`);
  const formatPage = async (html: string) => {
    const [, title, rest] =
      /<h1>(.*?)<\/h1>(.*?)(?:<div class="row">|<div id="notice")/s.exec(html) ?? [];
    if (!/^(Results for|Not found)/.test(title ?? '')) return await plain(rest);
    const rows = [...html.matchAll(/<tr[^>]*>(<t[dh][^>]*>(?:(?!<\/tr>).)*<a .*?)<\/tr>/gs)];
    return `results: [${(await Promise.all(rows.map(([, row]) => plain(row)))).join('; ')}]`;
  };
  const press = (action: string) =>
    bare(async (name) => {
      const html = await search(name);
      if (!html.includes(` action="${action}"`)) return 'no button';
      const next = await visitor.html(await visitor.send(action, hiddenFieldsOf(html, action)));
      return await plain(/<div id="notice"[^>]*>(.*?)<\/div>/s.exec(next)?.[1]);
    });

  const canceled = ({ canceled: { recorded, state, key } }: { canceled: IDataObject }) =>
    words(key && `${key as string}:`, state, recorded ? '(now)' : '(before)');
  const retried = ({ key, verdict }: IDataObject) => `${key as string}: ${verdict as string}`;

  return {
    reads: {
      'Task: Get 2': node('get', 2, formatReport),
      'Task: Get 3': node('get', 3, formatReport),
      'Task: Get 4': node('get', 4, formatReport),
      'task --json': cli(['--json'], formatJson),
      task: cli([], (out) => {
        if (out.includes(' not found. ')) return 'not found';
        const lines = out.trim().split('\n');
        const kept = lines.filter((line) => !/ {2}(dispatched|delivered)/.test(line));
        return kept.map((line) => line.replace(/^ +(\S+Z +(\+.*? {2})?)?/, '')).join(' / ');
      }),
      dashboard: bare(async (name) => await formatPage(await search(name))),
    },
    changes: {
      'Task: Cancel 2': node('cancel', 2, canceled),
      'Task: Cancel 4': node('cancel', 4, canceled),
      'task --cancel': cli(['--cancel', '--json'], (out) =>
        (JSON.parse(out) as TaskReport[]).map(({ key, state }) => `${key}: ${state}`).join('; '),
      ),
      'dashboard: Cancel': press('cancel'),
      'Task: Retry Now 4': node('retryNow', 4, retried),
      'queue retry-now': bare(async (name) => {
        const args = ['queue', 'retry-now', queue, name, '--json', ...redisOf(world)];
        const { out, error } = await runCli(args);
        if (error) return firstSentence(error);
        return (JSON.parse(out) as { tasks: IDataObject[] }).tasks.map(retried).join('; ');
      }),
      'dashboard: Retry now': press('retry'),
    },
  };
}
