import type { FC } from 'hono/jsx';

import { figure } from '../../../base/core/format';
import { LinkButton } from './controls';
import { withParams } from './links';
import { useView } from './view';

export const PAGE_SIZE = 50;

interface PagerProps {
  readonly offset: number;
  /** Number of rows on this page. */
  readonly shown: number;
  readonly hasMore: boolean;
  /** The formatted total row count, such as "42" or "10,000+". */
  readonly total?: string | undefined;
}

/** A card footer with Previous and Next links, which set the `page` query parameter. */
export const Pager: FC<PagerProps> = ({ offset, shown, hasMore, total }) => {
  const { here } = useView();
  const page = offset / PAGE_SIZE + 1;
  if (page === 1 && shown === 0 && !hasMore) return null;
  return (
    <footer>
      {shown > 0 && (
        <span>
          {figure(offset + 1)}–{figure(offset + shown)}
          {total && ` of ${total}`}
        </span>
      )}
      <span class="row end">
        {page > 1 && (
          <LinkButton look="small" href={withParams(here, { page: page - 1 })}>
            Previous
          </LinkButton>
        )}
        {hasMore && (
          <LinkButton look="small" href={withParams(here, { page: page + 1 })}>
            Next
          </LinkButton>
        )}
      </span>
    </footer>
  );
};
