/** The frame of the page: navigation, the connection's state, the theme and the selected view. */

import { type ComponentChildren, render } from 'preact';
import { useEffect, useErrorBoundary, useMemo, useState } from 'preact/hooks';
import type { Overview } from '../src/answers.ts';
import { usePoll } from './api.ts';
import { History } from './history.ts';
import { Badge, Card, Empty, Notice, Session } from './parts.tsx';
import { linkTo, linkWith, useRoute } from './route.ts';
import type { ViewProps } from './view.tsx';
import { ActorsView, TreeView } from './views/actors.tsx';
import { ConsensusView } from './views/consensus.tsx';
import { DeadLettersView } from './views/dead-letters.tsx';
import { EntitiesView } from './views/entities.tsx';
import { LocksView } from './views/locks.tsx';
import { OverviewView } from './views/overview.tsx';
import { QueuesView } from './views/queues.tsx';
import { RecordView } from './views/record.tsx';
import { RingView } from './views/ring.tsx';
import { SagasView, WorkflowsView } from './views/runs.tsx';

type Entry = readonly [path: string, title: string, summary: string, view: (props: ViewProps) => ComponentChildren];

const SECTIONS: Readonly<Record<string, readonly Entry[]>> = {
  System: [
    ['overview', 'Overview', 'Health, and the load on each node.', OverviewView],
    ['actors', 'Actors', 'Every actor, with its load and its restarts.', ActorsView],
    ['supervision', 'Supervision', 'Each actor below the supervisor that restarts it.', TreeView],
    ['dead-letters', 'Dead letters', 'Messages that did not reach a handler.', DeadLettersView],
    ['record', 'Record', 'A few seconds of messages as a space-time diagram.', RecordView],
  ],
  Protocols: [
    ['consensus', 'Consensus', 'The members of Raft, Paxos, PBFT and your own protocols.', ConsensusView],
    ['dht', 'Hash table', 'Which member of the DHT owns which part of the ring.', RingView],
    ['locks', 'Locks', 'Held locks, and the clients that wait for them.', LocksView],
  ],
  Data: [
    ['entities', 'Entities', 'Saved entities. Viewing one does not activate it.', EntitiesView],
    ['workflows', 'Workflows', 'Runs, and the timeline of their steps.', WorkflowsView],
    ['sagas', 'Sagas', 'Sagas, and the state of their steps.', SagasView],
    ['queues', 'Queues', 'Waiting messages, and those that have failed too often.', QueuesView],
  ],
};
const THEMES = ['auto', 'light', 'dark'];

function App() {
  const { view, params } = useRoute();
  const { data: overview, error } = usePoll<Overview>('overview', { process: undefined }, 1_000, 0);
  const history = useMemo(() => new History(), []);
  useMemo(() => overview && history.add(overview), [overview]);
  const [theme, setTheme] = useState(() => localStorage.getItem('theme') ?? 'auto');
  const [message, notify] = useState('');
  useEffect(() => {
    const timer = setTimeout(() => notify(''), 5_000);
    return () => clearTimeout(timer);
  }, [message]);

  const entries = Object.values(SECTIONS).flat();
  const [path, title, summary, View] = entries.find(([name]) => name === view) ?? (entries[0] as Entry);
  useEffect(() => {
    document.title = `${title} · Troupe inspector`;
    scrollTo(0, 0);
  }, [title]);
  const processes = overview?.processes ?? [];
  const wanted = path === 'overview' ? undefined : params['process'];
  const selected = wanted === undefined ? processes[0] : processes.find(({ name }) => name === wanted);
  const process = selected?.overview;
  return (
    <>
      <div class="sidebar">
        <a class="brand" href={linkTo('overview')}>
          <svg viewBox="0 0 24 24" aria-hidden="true">
            <circle cx="12" cy="6.5" r="4.5" />
            <circle cx="5.5" cy="17.5" r="4.5" />
            <circle cx="18.5" cy="17.5" r="4.5" />
          </svg>
          Troupe <span>inspector</span>
        </a>
        <Menu current={path} />
        <PhoneMenu current={path} />
        <div class="tools">
          <span role="status" aria-label="Connection">
            {overview && <Badge status={error === undefined ? healthOf(overview) : 'reconnecting'} />}
          </span>
          <ThemeButton theme={theme} setTheme={setTheme} />
        </div>
      </div>
      <main class={error === undefined ? '' : 'stale'}>
        <header class="heading">
          <div>
            <h1>{title}</h1>
            <p>{summary}</p>
          </div>
          {overview?.cluster && path !== 'overview' && (
            <nav class="segments" aria-label="Process">
              <span>Process</span>
              {processes.map(({ name }) => (
                <a key={name} href={linkTo(path, { process: name })} aria-current={name === selected?.name}>
                  {name}
                </a>
              ))}
            </nav>
          )}
        </header>
        {error !== undefined && <Notice>{error} Reconnecting…</Notice>}
        {overview && !process && (
          <Card>
            <Empty title="This process cannot be reached">{selected?.error ?? 'It has left the cluster.'}</Empty>
          </Card>
        )}
        {overview && process && (
          <Session.Provider value={{ access: process.access, run: process.run, theme, notify }}>
            <Boundary key={`${path} ${selected.name} ${process.run}`}>
              <View params={params} overview={overview} process={process} history={history} />
            </Boundary>
          </Session.Provider>
        )}
      </main>
      <output class="toast">{message}</output>
    </>
  );
}

const Menu = ({ current }: { current: string }) => (
  <nav class="menu" aria-label="Views">
    {Object.entries(SECTIONS).map(([section, entries]) => (
      <div key={section}>
        <span>{section}</span>
        {entries.map(([path, title]) => (
          <a key={path} href={linkTo(path)} aria-current={path === current && 'page'}>
            {title}
          </a>
        ))}
      </div>
    ))}
  </nav>
);

const PhoneMenu = ({ current }: { current: string }) => (
  <select
    class="phone-menu"
    aria-label="View"
    value={current}
    onChange={({ currentTarget }) => location.assign(linkTo(currentTarget.value))}
  >
    {Object.entries(SECTIONS).map(([section, entries]) => (
      <optgroup key={section} label={section}>
        {entries.map(([path, title]) => (
          <option key={path} value={path}>
            {title}
          </option>
        ))}
      </optgroup>
    ))}
  </select>
);

function healthOf({ processes }: Overview): string {
  const worst = processes.map(({ overview }) => overview?.health[0]?.state ?? 'degraded');
  return ['failed', 'not-ready', 'degraded'].find((state) => worst.includes(state)) ?? 'healthy';
}

function ThemeButton({ theme, setTheme }: { theme: string; setTheme: (theme: string) => void }) {
  useEffect(() => {
    document.documentElement.dataset['theme'] = theme;
    localStorage.setItem('theme', theme);
  }, [theme]);
  const next = THEMES[(THEMES.indexOf(theme) + 1) % THEMES.length] as string;
  return (
    <button type="button" class="quiet" onClick={() => setTheme(next)}>
      Theme: {theme}
    </button>
  );
}

/** Keeps the navigation working if a view cannot render an answer. */
function Boundary({ children }: { children: ComponentChildren }) {
  const [error] = useErrorBoundary();
  return <div class="stack view">{error ? <Notice>This view cannot be shown: {String(error)}</Notice> : children}</div>;
}

addEventListener('keydown', ({ key, target }) => {
  if (key === 'Escape' && !(target instanceof HTMLInputElement)) location.assign(linkWith({ id: undefined }));
});
addEventListener('keyup', ({ key }) => {
  if (key === '/') document.querySelector<HTMLElement>('input[type=search]')?.focus();
});
render(<App />, document.body);
