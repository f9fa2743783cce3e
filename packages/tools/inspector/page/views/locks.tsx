import { type HeldLock, PAGE_SIZE, type Params } from '../../src/answers.ts';
import { usePoll } from '../api.ts';
import { count, duration } from '../format.ts';
import { Card, Empty, Loaded, Search, Table } from '../parts.tsx';
import { ForService, type ViewProps } from '../view.tsx';

export const LocksView = (props: ViewProps) => (
  <ForService {...props} kind="lock" noun="lock service">
    {(service, picker) => (
      <>
        <div class="toolbar">
          <Search label="Search by key" params={props.params} />
          {picker}
        </div>
        <Locks query={{ ...service, search: props.params['search'] }} />
      </>
    )}
  </ForService>
);

const Locks = ({ query }: { query: Params }) => (
  <Card>
    <Loaded of={usePoll<HeldLock[]>('locks', query)}>
      {(locks) =>
        locks.length === 0 ? (
          <Empty title="No held locks">{query['search'] && 'No key matches.'}</Empty>
        ) : (
          <>
            <Table
              head={['Key', 'Holder', 'Waiting', '#Lease?', '#Fencing token?']}
              rows={locks.map(({ key, owner, waiters, waiting, ttl, token }) => [
                key,
                <span key="key" class="name">
                  {key}
                </span>,
                owner,
                waiters.join(', ') + (waiting > waiters.length ? ` and ${count(waiting - waiters.length)} more` : '') ||
                  '–',
                duration(ttl),
                String(token),
              ])}
            />
            {locks.length === PAGE_SIZE && (
              <footer class="pager">The first {PAGE_SIZE} locks. Search to find others.</footer>
            )}
          </>
        )
      }
    </Loaded>
  </Card>
);
