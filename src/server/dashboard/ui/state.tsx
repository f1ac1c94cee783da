import type { FC } from 'hono/jsx';

import type { TaskReport } from '../../../tasks/getTask';
import { Icon, type IconName } from './icons';

/** A class of the stylesheet that sets a color. `s1` to `s4` are for chart series without a meaning of their own. */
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

export const STATES: Readonly<Record<TaskReport['state'], Look>> = {
  unknown: { label: 'Unknown', tone: 'queued', icon: 'info' },
  queued: { label: 'Queued', tone: 'queued', icon: 'queued' },
  running: { label: 'Running', tone: 'running', icon: 'running' },
  retrying: { label: 'Retrying', tone: 'retrying', icon: 'retrying' },
  waiting: { label: 'Waiting', tone: 'waiting', icon: 'waiting' },
  done: { label: 'Done', tone: 'done', icon: 'done' },
  dead_lettered: { label: 'Dead letter', tone: 'dead', icon: 'dead' },
  canceled: { label: 'Canceled', tone: 'canceled', icon: 'canceled' },
};

/** A state always has a shape and a word, never only a color. */
export const State: FC<Look & { pill?: boolean }> = ({ label, tone, icon, pill }) => (
  <span class={`state ${tone}${pill ? ' pill' : ''}`}>
    <Icon name={icon} />
    {label}
  </span>
);
