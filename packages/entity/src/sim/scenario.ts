/** The program and the properties of the entity simulation. */
import type { System } from '@troupe/actors';
import { HistoryRecorder } from '@troupe/check';
import { isTroupeError } from '@troupe/protocol';
import { type ActorSimulation, type ActorWorld, defineActorSimulation } from '@troupe/sim';
import { explained } from '@troupe/sim/history';
import { type EntityStore, openEntityStore, startEntities } from '../index.ts';
import { CALL_SITUATIONS, type Calls, Clients, journalModel, KEYS } from './clients.ts';
import { DISK_SITUATIONS, type Disk, faultyStore } from './faulty-store.ts';
import { Journal, type JournalState, Witness } from './journal.ts';

const CLIENTS = 3;
const SAFETY_TICKS = 500;
/** Covers the longest reminder, and the backoff of one whose entity could not be woken. */
const REMINDER_TICKS = 10_000;

/** What the entity simulation has observed during a run. */
export interface EntityObserved extends Calls, Disk {
  /** The states at the end of the run, by key. */
  readonly last: Map<string, JournalState>;
}

export const PROPERTIES = {
  gate: 'a tell leaves only after its change is saved',
  linearizable: 'the history of every key is linearizable',
  order: 'calls take effect in the order in which they were sent',
  reminders: 'every saved reminder fires exactly once',
} as const;

const SITUATIONS = [...CALL_SITUATIONS, ...DISK_SITUATIONS, 'a node is added', 'a node is removed', 'a reminder fires'];

/** Wraps the store, below and above its faults. */
export interface StoreLayers {
  readonly below?: (store: EntityStore) => EntityStore;
  readonly above?: (store: EntityStore) => EntityStore;
}

export function entitySimulation(layers: StoreLayers = {}): ActorSimulation<EntityObserved> {
  return defineActorSimulation<EntityObserved>({
    name: 'entity',
    nodes: [1, 2],
    options: { restarts: 100, askTimeout: 3_000 },
    faults: { links: { delayMax: 6 as never } },
    safetyTicks: SAFETY_TICKS,
    livenessTicks: 6 * REMINDER_TICKS,
    observed: () => ({
      history: new HistoryRecorder(),
      sent: [],
      repeatable: new Set(),
      reminding: new Set(),
      reached: new Set(),
      records: new Map(),
      isFaulty: false,
      last: new Map(),
    }),
    run: (system, world) => run(system, world, layers),
    always: {
      [PROPERTIES.gate]({ actors, observed }) {
        const reports = actors(Witness)[0]?.state.reports ?? [];
        const early = reports.find(({ key, id }) => !observed.records.get(key)?.includes(id));
        return early === undefined || `${early.key} has not saved ${early.id}`;
      },
    },
    finally: {
      [PROPERTIES.linearizable]: ({ observed }) => explained(observed.history.history(), journalModel),
      [PROPERTIES.order]: ({ observed: { last, sent, repeatable } }) =>
        everyState(last, ({ ids }) => {
          const once = ids.filter((id) => !repeatable.has(id));
          return `${once}` === `${sent.filter((id) => once.includes(id))}`;
        }),
      [PROPERTIES.reminders]: ({ observed: { last, reminding } }) =>
        everyState(
          last,
          ({ ids, reminded }) => `${reminded.toSorted()}` === `${ids.filter((id) => reminding.has(id)).sort()}`,
        ),
    },
    sometimes: Object.fromEntries(SITUATIONS.map((name) => [name, ({ observed }) => observed.reached.has(name)])),
  });
}

async function run(system: System, world: ActorWorld<EntityObserved>, { below, above }: StoreLayers): Promise<void> {
  const { observed } = world;
  const memory = await openEntityStore(system, 'memory');
  const store = faultyStore(below?.(memory) ?? memory, world, observed);
  const activeMax = 1 + world.choose('active entities', KEYS.length);
  const witness = await system.spawn(Witness, undefined, { node: 'main' });
  await startEntities(system, { entities: [Journal], storage: above?.(store) ?? store, activeMax });
  observed.isFaulty = true;
  const healed = world.sleep(SAFETY_TICKS).then(() => (observed.isFaulty = false));
  const clients = new Clients(system, world, observed, witness);
  await Promise.all([healed, changeNodes(system, world), ...Array.from({ length: CLIENTS }, () => clients.run())]);
  // No call wakes the entities in the meantime.
  await world.sleep(REMINDER_TICKS);
  for (const key of KEYS) {
    const state = await clients.read(key);
    if (state === undefined) throw new Error(`${key} cannot be read although the faults have ended.`);
    if (state.reminded.length > 0) observed.reached.add('a reminder fires');
    observed.last.set(key, state);
  }
}

async function changeNodes(system: System, world: ActorWorld<EntityObserved>): Promise<void> {
  const change = world.choose('change of nodes', 3);
  await world.sleep(world.choose('change after', SAFETY_TICKS / 2));
  try {
    if (change === 1) await system.addNode('added').then(() => world.observed.reached.add('a node is added'));
    if (change === 2) await system.removeNode('n1').then(() => world.observed.reached.add('a node is removed'));
  } catch (error) {
    if (!isTroupeError(error, 'TROUPE_NODE_DOWN')) throw error;
  }
}

function everyState(states: ReadonlyMap<string, JournalState>, holds: (state: JournalState) => boolean): true | string {
  const [key, state] = [...states].find(([, each]) => !holds(each)) ?? [];
  return state === undefined || `${key} has the state ${JSON.stringify(state)}`;
}
