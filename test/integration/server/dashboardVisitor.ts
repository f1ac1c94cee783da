export const ENV = { AGENT_SWARM_PASSWORD: 'correct horse' };

/** Keeps cookies by host, like a browser, and follows no redirect after a form. */
export function newBrowser() {
  const cookies = new Map<string, string>();
  const visit = async (url: string, form?: Record<string, string>): Promise<Response> => {
    const cookie = [...cookies].map((pair) => pair.join('=')).join('; ');
    const answer = await fetch(url, {
      headers: { origin: new URL(url).origin, cookie },
      ...(form && { method: 'POST', redirect: 'manual', body: new URLSearchParams(form) }),
    });
    for (const set of answer.headers.getSetCookie()) {
      const [, name = '', value = ''] = /^([^=]+)=([^;]*)/.exec(set) ?? [];
      if (value === '') cookies.delete(name);
      else cookies.set(name, value);
    }
    return answer;
  };
  return visit;
}

export interface Visitor {
  /** The text of a page, with times as the server gives them. */
  read(path: string): Promise<string>;
  /** The first queue on the overview. */
  row(): Promise<Record<string, string>>;
  /** Sends a form, and returns the address that it leads to. */
  send(path: string, form: Record<string, string>): Promise<string>;
  /** Sends a form, and returns the status and text of the answer. */
  refused(path: string, form: Record<string, string>): Promise<[number, string]>;
}

export async function login(url: string, secret = ENV.AGENT_SWARM_PASSWORD): Promise<Visitor> {
  const visit = newBrowser();
  await visit(`${url}/login`, { name: 'ada', secret });
  return {
    read: async (path) => textOf(await visit(`${url}/${path}`)),
    row: async () => rowOf(await visit(url)),
    send: async (path, form) => (await visit(`${url}/${path}`, form)).headers.get('location') ?? '',
    refused: async (path, form) => {
      const answer = await visit(`${url}/${path}`, form);
      return [answer.status, await textOf(answer)];
    },
  };
}

/** The cells of the first row, by their titles; charts with their sum. */
async function rowOf(answer: Response): Promise<Record<string, string>> {
  const [row = ''] = /<tr><td.*?<\/tr>/s.exec(await answer.text()) ?? [];
  const cells = [...row.matchAll(/<td data-title="([^"]+)"[^>]*>(.*?)<\/td>/gs)];
  const textIn = (cell = '') => cell.replace(/<svg.*<\/svg>|<[^>]+>/gs, '').trim();
  return Object.fromEntries(cells.map(([, title = '', cell]) => [title, textIn(cell)] as const));
}

export const textOf = async (answer: Response) =>
  (await answer.text())
    .replace(/<time datetime="([^"]+)">[^<]+/g, '$1')
    .replace(/<[^>]+>/g, ' ')
    .replace(/\s+/g, ' ')
    .replaceAll('&quot;', '"');
