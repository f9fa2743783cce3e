import {
  type FailedMessage,
  PAGE_SIZE,
  type Page,
  type Params,
  type QueueDetail,
  type QueuedMessage,
  type QueueRow,
} from '../../src/answers.ts';
import { usePoll } from '../api.ts';
import { count, duration, plural, relative } from '../format.ts';
import { Action, Badge, Card, CursorPager, Empty, Facts, Loaded, Search, Segments, Split, Table } from '../parts.tsx';
import { linkWith } from '../route.ts';
import { ForService, type ViewProps } from '../view.tsx';
import { Schedules } from './schedules.tsx';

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
  const { search, id } = params;
  return (
    <>
      {id !== undefined && <Schedules key={id} query={{ ...service, type: id }} />}
      <Split detail={id !== undefined && <Detail key={id} queue={{ ...service, type: id }} params={params} />}>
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
                    rows={queues.map(({ name, ready, active, delayed, completed, dead, isPaused }) => [
                      name,
                      <a
                        key="name"
                        class="name"
                        href={linkWith({ service: service['name'], id: name, after: undefined })}
                      >
                        {name} {isPaused && <Badge status="paused" />}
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
    </>
  );
}

const STATES = ['dead', 'ready', 'active', 'delayed', 'blocked'];

function Detail({ queue, params: { status = 'dead', after } }: { queue: Params; params: Params }) {
  const detail = usePoll<QueueDetail>('queue', queue);
  const { type } = queue;
  const choices = STATES.map((state) => [state, `${count(detail.data?.counts[state])} ${state}`] as const);
  return (
    <>
      <h2>{type}</h2>
      <Loaded of={detail}>
        {({ isPaused, oldestAge }) => (
          <>
            <Facts
              of={{
                Status: <Badge status={isPaused ? 'paused' : 'active'} />,
                'Longest wait': oldestAge === 0 ? '–' : duration(oldestAge),
              }}
            />
            <div class="actions">
              <Action
                name={isPaused ? 'resume' : 'pause'}
                params={queue}
                done={`${isPaused ? 'Resumed' : 'Paused'} ${type}.`}
              >
                {isPaused ? 'Resume' : 'Pause'}
              </Action>
              <Action name="purge" params={{ ...queue, status: 'waiting' }} done={`Purged ${type}.`} isDestructive>
                Purge waiting and delayed
              </Action>
              <Action name="purge" params={{ ...queue, status: 'dead' }} done="Purged the dead letters." isDestructive>
                Purge dead
              </Action>
            </div>
          </>
        )}
      </Loaded>
      <h3>Messages</h3>
      <Segments label="State" name="status" value={status} choices={choices} />
      {status === 'dead' ? (
        <Failed query={{ ...queue, after }} />
      ) : (
        <Messages key={status} query={{ ...queue, status }} />
      )}
    </>
  );
}

const Messages = ({ query }: { query: Params }) => (
  <Loaded of={usePoll<QueuedMessage[]>('messages', query)}>
    {(rows) => (
      <>
        {rows.length === 0 && <p class="none">None</p>}
        <ul class="failed">
          {rows.map(({ id, values: [payload], ...message }) => (
            <li key={id}>
              <div>
                <b>Message {id}</b>
                <small>{summaryOf(message)}</small>
                <span>
                  <Action
                    name="cancel-message"
                    params={{ ...query, id }}
                    done={`Cancelled message ${id}.`}
                    isDestructive
                  >
                    Cancel
                  </Action>
                </span>
              </div>
              {payload?.value !== undefined && <code>{JSON.stringify(payload.value)}</code>}
            </li>
          ))}
        </ul>
        {rows.length === PAGE_SIZE && <footer class="pager">The first {PAGE_SIZE} messages.</footer>}
      </>
    )}
  </Loaded>
);

const summaryOf = ({
  runAt,
  enqueuedAt,
  attempts,
  priority,
  orderingKey,
}: Omit<QueuedMessage, 'id' | 'values'>): string =>
  [
    runAt === undefined ? `enqueued ${relative(enqueuedAt)}` : `due ${relative(runAt)}`,
    attempts > 0 && plural(attempts, 'failure'),
    priority !== 0 && `priority ${priority}`,
    orderingKey !== undefined && `key ${orderingKey}`,
  ]
    .filter(Boolean)
    .join(' · ');

const Failed = ({ query }: { query: Params }) => (
  <Loaded of={usePoll<Page<FailedMessage>>('failed-messages', query)}>
    {({ rows, next }) => (
      <>
        {rows.length === 0 && <p class="none">None</p>}
        <ul class="failed">
          {rows.map(({ id, attempts, failedAt, error, values: [payload] }) => (
            <li key={id}>
              <div>
                <b>Message {id}</b>
                <small>{`${plural(attempts, 'attempt')} · ${relative(failedAt)}`}</small>
                <span>
                  <Action name="requeue" params={{ ...query, id }} done={`Requeued message ${id}.`}>
                    Requeue
                  </Action>
                  <Action name="discard" params={{ ...query, id }} done={`Discarded message ${id}.`} isDestructive>
                    Discard
                  </Action>
                </span>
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
