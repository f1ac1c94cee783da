import { counted } from '../../../base/core/format';
import { swarmName } from '../../../operations/swarmTree/names';
import type { Swarm } from '../../../operations/swarmTree/swarm';
import type { Screen } from '../frame';
import { Callout } from '../ui/cards';
import { ActionButton, LinkButton } from '../ui/controls';
import { swarmLink } from './parts';

/* The confirmations of the two ways to end a running swarm. */

const unfinishedOf = ({ progress, tree }: Swarm): string =>
  `${tree.isPartial ? 'at least ' : ''}${counted(progress.total - progress.finished, 'unfinished task')}`;

export function stopScreen(swarm: Swarm, withInput: boolean): Screen {
  const { first, last, progress } = swarm;
  const name = swarmName(first, withInput);
  const parent = last.join
    ? 'The join starts with the results so far.'
    : 'The workflow continues with the results so far, and the canceled rows leave through Failed.';
  return {
    title: 'Stop and keep the results',
    section: 'swarms',
    crumbs: [{ title: name, href: swarmLink(swarm) }],
    content: (
      <section class="card" aria-label="Confirmation">
        <Callout
          tone="warn"
          icon="pause"
          title={`Keep ${counted(progress.done, 'result')} of "${name}", and cancel its ${unfinishedOf(swarm)}?`}
          next={`Queued tasks are dropped, and the executions of running tasks are stopped. ${parent}`}
        >
          <LinkButton href={swarmLink(swarm)}>Keep running</LinkButton>
          <ActionButton
            action="stop-swarm"
            fields={{ id: first.group, nonce: first.nonce }}
            look="primary"
          >
            Stop and keep the results
          </ActionButton>
        </Callout>
      </section>
    ),
  };
}

export function cancelScreen(swarm: Swarm, withInput: boolean): Screen {
  const { first, last } = swarm;
  const name = swarmName(first, withInput);
  const parent = last.join
    ? 'The join is canceled too.'
    : 'The workflow does not continue with the results.';
  return {
    title: 'Cancel swarm',
    section: 'swarms',
    crumbs: [{ title: name, href: swarmLink(swarm) }],
    content: (
      <section class="card" aria-label="Confirmation">
        <Callout
          tone="bad"
          icon="canceled"
          title={`Cancel "${name}" and its ${unfinishedOf(swarm)}?`}
          detail="This cannot be undone."
          next={`Queued tasks are dropped, and the executions of running tasks are stopped. ${parent}`}
        >
          <LinkButton href={swarmLink(swarm)}>Keep running</LinkButton>
          <ActionButton
            action="cancel-swarm"
            fields={{ id: first.group, nonce: first.nonce }}
            icon="canceled"
            look="danger"
          >
            Cancel swarm
          </ActionButton>
        </Callout>
      </section>
    ),
  };
}
