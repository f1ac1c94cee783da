import type { FC } from 'hono/jsx';

import type { ShownState } from '../../../engine/tasks/lookup/replayed';
import { Icon, type IconName } from './icons';

/** A CSS class that sets a colour. `s1` to `s4` are neutral colours for chart series. */
export type Tone =
  | 'queued'
  | 'running'
  | 'retrying'
  | 'waiting'
  | 'done'
  | 'dead'
  | 'canceled'
  | 'paused'
  | 'warn'
  | 'bad'
  | `s${1 | 2 | 3 | 4}`;

export interface Look {
  readonly label: string;
  readonly tone: Tone;
  readonly icon: IconName;
}

export const STATES: Readonly<Record<ShownState, Look>> = {
  unknown: { label: 'Unknown', tone: 'queued', icon: 'info' },
  queued: { label: 'Queued', tone: 'queued', icon: 'queued' },
  replayed: { label: 'Replayed', tone: 'queued', icon: 'queued' },
  running: { label: 'Running', tone: 'running', icon: 'running' },
  retrying: { label: 'Retrying', tone: 'retrying', icon: 'retrying' },
  waiting: { label: 'Waiting', tone: 'waiting', icon: 'waiting' },
  done: { label: 'Done', tone: 'done', icon: 'done' },
  dead_lettered: { label: 'Dead letter', tone: 'dead', icon: 'dead' },
  canceled: { label: 'Canceled', tone: 'canceled', icon: 'canceled' },
};

/** A state badge. For accessibility it always has an icon and a label, and never relies on colour alone. */
export const State: FC<Look & { pill?: boolean }> = ({ label, tone, icon, pill }) => (
  <span class={`state ${tone}${pill ? ' pill' : ''}`}>
    <Icon name={icon} />
    {label}
  </span>
);
