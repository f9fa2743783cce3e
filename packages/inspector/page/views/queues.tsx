import { type FailedMessage, PAGE_SIZE, type Page, type Params, type QueueRow } from '../../src/answers.ts';
import { usePoll } from '../api.ts';
import { count, plural, relative } from '../format.ts';
import { Action, Card, CursorPager, Empty, Loaded, Search, Split, Table } from '../parts.tsx';
import { linkWith } from '../route.ts';
import { ForService, type ViewProps } from '../view.tsx';

export const QueuesView = (props: ViewProps) => (
  <ForService {...props} kind="queue" noun="queues">
    {(service, picker) => (
      <>
        <div class="toolbar">
          <Search label="Search by name" params={props.params} />
          {picker}
        </div>
        <Queues service={service} params={props.params} />
      </>
    )}
  </ForService>
);

function Queues({ service, params }: { service: Params; params: Params }) {
  const { search, id, after } = params;
  return (
    <Split detail={id !== undefined && <Failed key={id} query={{ ...service, type: id, after }} />}>
      <Card>
        <Loaded of={usePoll<QueueRow[]>('queues', { ...service, search })}>
          {(queues) =>
            queues.length === 0 ? (
              <Empty title="No queues">No name matches.</Empty>
            ) : (
              <>
                <Table
                  head={['Queue', '#Waiting', '#In progress?', '#Delayed?', '#Completed?', '#Dead letters']}
                  selected={id}
                  rows={queues.map(({ name, ready, active, delayed, completed, dead }) => [
                    name,
                    <a
                      key="name"
                      class="name"
                      href={linkWith({ service: service['name'], id: name, after: undefined })}
                    >
                      {name}
                    </a>,
                    ...[ready, active, delayed, completed, dead].map(count),
                  ])}
                />
                {queues.length === PAGE_SIZE && (
                  <footer class="pager">The first {PAGE_SIZE} queues. Search to find others.</footer>
                )}
              </>
            )
          }
        </Loaded>
      </Card>
    </Split>
  );
}

const Failed = ({ query }: { query: Params }) => (
  <Loaded of={usePoll<Page<FailedMessage>>('failed-messages', query)}>
    {({ rows, next }) => (
      <>
        <h2>{query['type']}</h2>
        <h3>Dead letters</h3>
        {rows.length === 0 && <p class="none">None</p>}
        <ul class="failed">
          {rows.map(({ id, attempts, failedAt, error, values: [payload] }) => (
            <li key={id}>
              <div>
                <b>Message {id}</b>
                <small>{`${plural(attempts, 'attempt')} · ${relative(failedAt)}`}</small>
                <Action name="requeue" params={{ ...query, id }} done={`Requeued message ${id}.`}>
                  Requeue
                </Action>
              </div>
              <p>{error}</p>
              {payload?.value !== undefined && <code>{JSON.stringify(payload.value)}</code>}
            </li>
          ))}
        </ul>
        <CursorPager params={query} next={next} />
      </>
    )}
  </Loaded>
);
