/** The table of actors, the supervision tree, and the details that both open. */

import { useContext, useEffect, useState } from 'preact/hooks';
import {
  type ActorDetail,
  type ActorList,
  type ActorRow,
  type Children,
  PAGE_SIZE,
  type Params,
} from '../../src/answers.ts';
import { usePoll } from '../api.ts';
import { compact, count, plural } from '../format.ts';
import {
  Badge,
  Card,
  Empty,
  Facts,
  Loaded,
  Notice,
  OffsetPager,
  Search,
  Segments,
  Session,
  Split,
  Table,
  Values,
} from '../parts.tsx';
import { linkWith, update } from '../route.ts';
import type { ViewProps } from '../view.tsx';

const SORTS = [
  ['', 'Busiest'],
  ['depth', 'Deepest mailbox'],
  ['restarts', 'Most restarts'],
] as const;

const nameOf = ({ name, type, id }: ActorRow): string => name ?? `${type}#${id}`;
const detailOf = ({ run, node, id }: Params) =>
  node !== undefined && id !== undefined && <Detail key={`${run} ${node} ${id}`} run={run} node={node} id={id} />;

const ActorLink = ({ actor }: { actor: ActorRow }) => (
  <>
    <a class="name" href={linkWith({ run: useContext(Session).run, node: actor.node, id: actor.id })}>
      {nameOf(actor)}
    </a>{' '}
    {actor.status !== 'running' && actor.status !== 'awaiting' && <Badge status={actor.status} />}
  </>
);

export function ActorsView({ params, process }: ViewProps) {
  const { sort, search, offset, run, node, id } = params;
  const list = usePoll<ActorList>('actors', { sort, search, offset }, 2_000);
  return (
    <>
      <div class="toolbar">
        <Search label="Search by name or definition" params={params} />
        <Segments label="Order" name="sort" value={sort} choices={SORTS} />
      </div>
      <Split detail={detailOf(params)}>
        <Card>
          <Loaded of={list}>
            {({ rows, total, missing }) => (
              <>
                {missing.length > 0 && <Notice>These nodes did not answer: {missing.join(', ')}.</Notice>}
                {rows.length === 0 ? (
                  <Empty title="No actors">{search ? 'No name or definition matches.' : 'None is running.'}</Empty>
                ) : (
                  <Table
                    head={[
                      'Actor',
                      'Definition?',
                      'Node',
                      ...['Messages/s', 'Mailbox', 'Restarts'].map(
                        (name, at) => `#${name}${SORTS[at]?.[0] === (sort ?? '') ? '' : '?'}`,
                      ),
                    ]}
                    selected={run === process.run ? `${node} ${id}` : undefined}
                    rows={rows.map((actor) => [
                      `${actor.node} ${actor.id}`,
                      <ActorLink key="name" actor={actor} />,
                      actor.type,
                      actor.node,
                      compact(actor.rate),
                      count(actor.depth),
                      count(actor.restarts),
                    ])}
                  />
                )}
                <OffsetPager params={params} total={total} />
              </>
            )}
          </Loaded>
        </Card>
      </Split>
    </>
  );
}

export const TreeView = ({ params }: ViewProps) => (
  <Split detail={detailOf(params)}>
    <Card title="Root supervisor" aside="Node · messages/s">
      <div class="tree">
        <Branch node="main" id="0" />
      </div>
    </Card>
  </Split>
);

function Branch({ node, id }: { node: string; id: string }) {
  const [offset, setOffset] = useState(0);
  const { run } = useContext(Session);
  const children = usePoll<Children>('children', { run, node, id, offset: String(offset) }, 2_000);
  return (
    <Loaded of={children}>
      {({ rows, hasMore }) =>
        rows.length === 0 && offset === 0 ? (
          <Empty title="No actors">None is running.</Empty>
        ) : (
          <ul>
            {rows.map((actor) => (
              <Leaf key={`${actor.node} ${actor.id}`} actor={actor} />
            ))}
            {(hasMore || offset > 0) && (
              <li class="more">
                <button type="button" disabled={offset === 0} onClick={() => setOffset(offset - PAGE_SIZE)}>
                  Previous
                </button>
                <button type="button" disabled={!hasMore} onClick={() => setOffset(offset + PAGE_SIZE)}>
                  Next
                </button>
              </li>
            )}
          </ul>
        )
      }
    </Loaded>
  );
}

function Leaf({ actor }: { actor: ActorRow }) {
  const [isOpen, setOpen] = useState(false);
  const figures = [actor.node, `${compact(actor.rate)}/s`, actor.restarts > 0 && plural(actor.restarts, 'restart')];
  const label = `Children of ${nameOf(actor)}`;
  return (
    <li>
      <div>
        {actor.hasChildren ? (
          <button
            type="button"
            class="toggle"
            aria-expanded={isOpen}
            aria-label={label}
            onClick={() => setOpen(!isOpen)}
          />
        ) : (
          <i class="toggle" />
        )}
        <ActorLink actor={actor} />
        <small>{figures.filter(Boolean).join(' · ')}</small>
      </div>
      {isOpen && actor.hasChildren && <Branch node={actor.node} id={actor.id} />}
    </li>
  );
}

function Detail({ run, node, id }: Params) {
  const session = useContext(Session);
  // A URL without a run is tied to the run in which it is opened.
  useEffect(() => {
    if (run === undefined) update({ run: session.run });
  }, []);
  const polled = usePoll<ActorDetail>('actor', { run, node, id });
  return (
    <Loaded of={polled}>
      {(actor) => (
        <>
          <h2>{nameOf(actor)}</h2>
          <Facts
            of={{
              Definition: actor.type,
              Node: actor.node,
              Status: <Badge status={polled.error === undefined ? actor.status : 'unknown'} />,
              'Messages/s': compact(actor.rate),
              Mailbox: count(actor.depth) + (actor.capacity === null ? '' : ` of ${count(actor.capacity)}`),
              Restarts: count(actor.restarts),
              'Restart type': actor.restart,
              Supervisor: actor.parent ? <a href={linkWith(actor.parent)}>Show</a> : 'none',
              Timers: actor.timers.join(', ') || 'none',
            }}
          />
          {actor.handlers.length > 0 && <h3>Handlers</h3>}
          <p class="chips">
            {actor.handlers.map((handler) => (
              <span key={handler}>{handler}</span>
            ))}
          </p>
          {actor.isInternal && (
            <p class="hint">This actor belongs to a service. Its state can hold keys, and is never shown.</p>
          )}
          <Values values={actor.values} />
        </>
      )}
    </Loaded>
  );
}
