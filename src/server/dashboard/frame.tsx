import type { Child, FC, PropsWithChildren } from 'hono/jsx';

import { figure } from '../../base/core/format';
import { shorten } from '../../base/core/text';
import { currentTime } from '../../base/core/time';
import type { User } from './session';
import { deadLetterTotal } from './taskCounts';
import { Callout } from './ui/cards';
import { Icon, Logo, Sprite } from './ui/icons';
import { Time } from './ui/time';
import { useView } from './ui/view';
import type { Status } from './watcher';

const SECTIONS = {
  overview: { title: 'Overview', href: './', icon: 'overview' },
  tasks: { title: 'Tasks', href: 'tasks', icon: 'tasks' },
  swarms: { title: 'Swarms', href: 'swarms', icon: 'swarm' },
  deadLetters: { title: 'Dead letters', href: 'dead-letters', icon: 'inbox' },
  rateLimits: { title: 'Rate limits', href: 'rate-limits', icon: 'gauge' },
  costs: { title: 'Costs', href: 'costs', icon: 'costs' },
  log: { title: 'Audit log', href: 'log', icon: 'log' },
} as const;

type Section = keyof typeof SECTIONS;

const QUEUE_SECTIONS: readonly string[] = ['tasks', 'swarms', 'deadLetters'] satisfies Section[];

export interface Screen {
  readonly title: string;
  readonly section?: Section;
  /** The breadcrumbs between the section and the title. */
  readonly crumbs?: readonly { readonly title: string; readonly href: string }[];
  /** A status badge, shown beside the title. */
  readonly badge?: Child;
  /** A line of text, shown below the title. */
  readonly summary?: Child;
  /** Buttons at the top right. */
  readonly actions?: Child;
  readonly content: Child;
  /** The interval of live updates. Absent for a static screen. */
  readonly refreshMs?: number | undefined;
  /** When the screen's data was read, if it comes from a cache. */
  readonly readAt?: Date;
}

/** Live update intervals. `fast` is for screens that show task progress. */
export const REFRESH_MS = { fast: 2000, normal: 5000 } as const;

/** The result of an action, shown once on the next screen. */
export interface Notice {
  readonly text: string;
  readonly isWarning?: boolean;
}

interface FrameProps {
  readonly screen: Screen;
  /** The name of the environment, such as `production`. */
  readonly name: string;
  readonly user: User;
  /** Undefined while no recent status is available. */
  readonly status: Status | undefined;
  readonly notice: Notice | undefined;
}

const Document: FC<PropsWithChildren<{ title: string }>> = ({ title, children }) => (
  <html lang="en">
    <head>
      <meta charset="utf-8" />
      <meta name="viewport" content="width=device-width, initial-scale=1" />
      <title>{`${title} · Agent Swarm`}</title>
      <link rel="stylesheet" href="style.css" />
      <link rel="icon" href="data:," />
      <script src="browser.js" defer />
    </head>
    {children}
  </html>
);

const Brand: FC<{ name: string }> = ({ name }) => (
  <a class="brand" href="./">
    <Logo />
    <span>
      <b>Agent Swarm</b>
      <small>{name}</small>
    </span>
  </a>
);

/** The page layout without navigation, for visitors who have not logged in. */
export const BareFrame: FC<Pick<FrameProps, 'screen' | 'name'>> = ({ screen, name }) => (
  <Document title={screen.title}>
    <body class="bare">
      <Sprite />
      <main class="card">
        <Brand name={name} />
        <h1>{screen.title}</h1>
        {screen.content}
      </main>
    </body>
  </Document>
);

export const Frame: FC<FrameProps> = (props) => {
  const { title, badge, summary, actions, content, refreshMs } = props.screen;
  const { notice } = props;
  return (
    <Document title={title}>
      <body data-refresh={refreshMs}>
        <a class="skip" href="#main">
          Skip to content
        </a>
        <Sprite />
        <Sidebar {...props} />
        <div class="sheet">
          <TopBar {...props} />
          <main id="main">
            <div class="head">
              <div>
                <div class="row title">
                  <h1>{title}</h1>
                  {badge}
                </div>
                {summary && <p>{summary}</p>}
              </div>
              {actions && <div class="row">{actions}</div>}
            </div>
            <div id="notice" class="card" role="status" hidden={!notice}>
              {notice && (
                <Callout
                  tone={notice.isWarning ? 'warn' : 'running'}
                  icon={notice.isWarning ? 'alert' : 'info'}
                  title={notice.text}
                />
              )}
            </div>
            {content}
          </main>
        </div>
      </body>
    </Document>
  );
};

const Sidebar: FC<FrameProps> = ({ screen, name, user, status }) => {
  const counts: Partial<Record<string, readonly [number | undefined, string]>> = {
    overview: [status?.problems.length, 'problems'],
    swarms: [status?.runningSwarms, 'running'],
    deadLetters: [status && deadLetterTotal(status.snapshot.queues), 'in total'],
  };
  const { hasQueues } = useView();
  const sections = Object.entries(SECTIONS).filter(
    ([section]) => hasQueues || !QUEUE_SECTIONS.includes(section),
  );
  const { rabbitmq, redis } = status?.snapshot.sources ?? {};
  return (
    <aside class="side" aria-label="Sidebar">
      <Brand name={name} />
      <nav aria-label="Main">
        {sections.map(([section, { title, href, icon }]) => {
          const [count = 0, meaning] = counts[section] ?? [];
          return (
            <a href={href} aria-current={section === screen.section ? 'page' : undefined}>
              <Icon name={icon} />
              {title}
              {count > 0 && (
                <span class={section === 'overview' ? 'count bad' : 'count'}>
                  {figure(count)}
                  <span class="hidden"> {meaning}</span>
                </span>
              )}
            </a>
          );
        })}
      </nav>
      <ul class="services">
        {Object.entries({ RabbitMQ: rabbitmq, Redis: redis }).map(
          ([server, source]) =>
            source && (
              <li>
                <span class={`dot ${source.ok ? 'done' : 'bad'}`} />
                {server}
                <span class="end">
                  {source.ok ? 'Connected' : source.isMissing ? 'Not configured' : 'Unavailable'}
                </span>
              </li>
            ),
        )}
      </ul>
      <div class="user">
        <span class="avatar" aria-hidden="true">
          {Array.from(user.name)[0]?.toUpperCase()}
        </span>
        <span class="who">{useView().mayAct ? user.name : `${user.name}, read-only`}</span>
        {!user.isFromProxy && (
          <form class="end" method="post" action="logout">
            <button class="button small quiet">Log out</button>
          </form>
        )}
      </div>
    </aside>
  );
};

const MAX_CRUMB = 40;

const TopBar: FC<FrameProps> = ({
  screen: { title, section, crumbs = [], refreshMs, readAt },
  name,
}) => {
  const parent = section && SECTIONS[section];
  const root =
    parent && parent.title !== title ? parent : { title: name || 'Agent Swarm', href: './' };
  return (
    <header class="top">
      <nav class="crumbs" aria-label="Breadcrumb">
        {[root, ...crumbs].map((crumb) => (
          <>
            <a href={crumb.href}>{shorten(crumb.title, MAX_CRUMB)}</a>
            <span aria-hidden="true">/</span>
          </>
        ))}
        <span aria-current="page">{shorten(title, MAX_CRUMB)}</span>
      </nav>
      {useView().hasQueues && (
        <form action="task" role="search">
          <label class="field">
            <Icon name="search" />
            <span class="hidden">Search</span>
            <input id="search" name="key" required placeholder="Task ID, key, ref or group ID" />
            <kbd aria-hidden="true">/</kbd>
          </label>
        </form>
      )}
      {refreshMs !== undefined && (
        <button
          id="live"
          class="button small quiet"
          title="Pause or resume live updates"
          data-scripted
          hidden
        >
          <span class="dot done" />
          <span data-label>Live</span> · <Time at={readAt ?? currentTime()} />
        </button>
      )}
    </header>
  );
};
