/** The processes of a deployment, and what an operator does to them while the program runs. */
import type { ProcessWorld } from 'troupe/sim';
import { type Application, type Lines, PARTS, type Settings } from './application.ts';
import type { Client } from './client.ts';
import { type Choose, pick } from './program.ts';

const EVENTS = ['a worker restarts', 'workers scale to zero', 'everything is down for a day'] as const;

export interface Deployment {
  /** The program's calls go to `web`. */
  readonly processes: Readonly<Record<string, Settings>> & { readonly web: Settings };
  readonly events: readonly (typeof EVENTS)[number][];
  readonly kills: boolean;
}

const DAY = 25 * 3_600_000;

/** The definitions that each worker lists. */
const WORKERS: readonly (readonly Settings['parts'][])[] = [
  [PARTS],
  [PARTS, PARTS],
  [['entities', 'orders', 'syncs'], ['jobs']],
  [
    ['entities', 'syncs'],
    ['jobs', 'orders'],
  ],
  [['entities', 'jobs', 'syncs'], ['orders']],
  [['entities', 'orders'], ['jobs', 'syncs'], ['jobs']],
];

export function drawDeployment(choose: Choose): Deployment {
  // A run on PostgreSQL takes about ten times as long.
  const store = choose('store', 6) === 1 ? 'postgres' : 'directory';
  const effects: Lines = {};
  const settings = (role: Settings['role'], parts: Settings['parts']): Settings => {
    // Only the main thread of a simulated process can use the broker on PostgreSQL.
    const threads = store === 'directory' ? choose('threads', 3) : 0;
    return { store, role, parts, effects, threads };
  };
  const workers = store === 'postgres' ? pick(choose, 'workers', WORKERS) : [];
  return {
    processes: {
      web: settings(store === 'postgres' ? 'client' : 'host', PARTS),
      ...Object.fromEntries(workers.map((parts, index) => [`w${index}`, settings('host', parts)])),
    },
    events: Array.from({ length: 1 + choose('events', 2) }, () => pick(choose, 'event', EVENTS)),
    kills: choose('kills', 2) === 1,
  };
}

/** This worker starts while the program runs. It hosts no entity, so its start must fail no call. */
export const LATE_WORKER = 'w2';

export async function operate(
  world: ProcessWorld<Record<string, Application>, unknown>,
  { processes, events, kills }: Deployment,
  client: Client,
): Promise<void> {
  const names = Object.keys(processes);
  const hosts = names.filter((name) => processes[name]?.role === 'host');
  const interrupt = async (victims: readonly string[], ticks: number): Promise<void> => {
    client.toleratesFailures = true;
    const end = (name: string): unknown =>
      kills && world.choose('is killed', 4) > 0
        ? world.kill(name, { powerLoss: world.choose('power loss', 2) === 1 })
        : world.stop(name);
    await Promise.all(victims.map(end));
    await world.sleep(ticks);
    await Promise.all(
      victims.map((name) => world.sleep(world.choose('start delay', 2_000)).then(() => world.start(name))),
    );
  };
  if (names.includes(LATE_WORKER)) await world.start(LATE_WORKER).then(() => world.sleep(3_000));
  for (const event of events) {
    await world.sleep(world.choose('operator pause', world.pick('longest pause', [100, 3_000, 3_000])));
    const ticks = world.pick('downtime', [0, 2_000, 7_000]);
    if (event === 'everything is down for a day') await client.pauseFor(() => interrupt(names, DAY));
    else await interrupt(event === 'a worker restarts' ? [world.pick('worker', hosts)] : hosts, ticks);
  }
}
