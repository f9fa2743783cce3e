/**
 * Simulates entities, queues and workflows on one store, with the code that ships. Under load, the data moves to another
 * store, from one store or from three, or is taken over in place. The process, its worker and its disk fail meanwhile.
 */
import { isTroupeError } from '@troupe/protocol';
import { defineProcessSimulation, NO_BROKER_FAULTS, type ProcessSimulation, type ProcessWorld } from '@troupe/sim';
import { type Application, Book, EFFECTS, main, type Run, Till } from './application.ts';
import { upkeep } from './upkeep.ts';

type World = ProcessWorld<{ a: Application }, Run>;

const SAFETY_TICKS = 2_000;
/** The time that the last jobs and runs get. It covers the longest pause of an outbox and of an idle consumer. */
const SETTLE_TICKS = 90_000;
/** About as long as a start with a restore takes. */
const MOVE_TICKS = 150;
const POLL_TICKS = 1_500;
const DURING_BACKUP = 'an order is in flight when the backup begins';

async function scenario(world: World): Promise<void> {
  const { observed: run } = world;
  // Otherwise the restored process first backs up its three stores, each alone.
  const hasBackups = run.move === 'backup';
  const isLive = !hasBackups || !run.isSeparate || run.isAlwaysLive === true;
  const acknowledged: number[] = [];
  const order = async (number: number): Promise<void> => {
    await call(world, `order ${number}`, ({ system }) => system.entity(Till, '').ask.order(number));
    acknowledged.push(number);
    world.completed();
  };
  await order(1);
  const load = [2, 3, 4].map((number) => world.sleep(world.choose('order delay', 30)).then(() => order(number)));
  await world.sleep(world.choose('backup delay', 30));
  if (!isLive) await Promise.all(load);
  run.promised.push(...acknowledged);
  if (acknowledged.length <= load.length) run.reached.add(DURING_BACKUP);
  if (hasBackups && isLive) run.backups = await backUp(world);
  if (hasBackups) await Promise.all(load);

  world.kill('a');
  run.stage = 'restored';
  for (let kills = world.choose('kills during the move', 3); kills > 0; kills--) {
    const isUp = world.start('a');
    await Promise.race([isUp, world.sleep(world.choose('kill delay', MOVE_TICKS))]);
    world.kill('a', { powerLoss: world.choose('power loss', 2) === 1 });
  }
  await world.start('a');
  await Promise.all([...load, order(5)]);
  // Only a backup may lose the orders that follow it.
  run.promised.push(...(hasBackups ? [5] : acknowledged));
  await settle(world);
}

function backUp(world: World): Promise<string[]> {
  let attempts = 0;
  return call(world, 'back up', async ({ services }) => {
    const attempt = ++attempts;
    for (const service of services) await service.backup(`${service.name}-${attempt}`);
    return services.map(({ name }) => `${name}-${attempt}`);
  });
}

/** Reads the final state, once every order has had its effects or the time is up. */
async function settle(world: World): Promise<void> {
  for (const end = world.now + SETTLE_TICKS; world.now < end;) {
    await world.sleep(POLL_TICKS);
    world.observed.final = await call(world, 'read the books', async ({ system }) => ({
      orders: await system.entity(Till, '').ask.read(),
      effects: await system.entity(Book, '').ask.read(),
    }));
    if (world.isHealed && addsUp(world.observed) === true) return;
  }
}

/** Repeats a request until it succeeds. @throws (rejects) an error that no valid request should cause */
async function call<T>(world: World, label: string, request: (application: Application) => Promise<T>): Promise<T> {
  for (; ; await world.sleep(200)) {
    await world.whenUp('a');
    try {
      return await world.call('a', request, { label });
    } catch (error) {
      if (!isTroupeError(error) || (error.kind === 'invalid' && !error.code.startsWith('TROUPE_SIM_'))) throw error;
    }
  }
}

function addsUp({ final, staged }: Run): true | string {
  if (final === undefined) return 'the books were not read';
  const { orders, effects } = final;
  const expected = (effect: string): number[] => [...orders, ...(effect === 'job' ? staged : [])];
  const wrong = EFFECTS.find((effect) => effects[effect].toSorted().join() !== expected(effect).sort().join());
  return wrong === undefined || `the orders are [${orders}], but the ${wrong}s are [${effects[wrong]}]`;
}

function chooseMove(
  choose: (label: string, count: number) => number,
): Pick<Run, 'move' | 'isSeparate' | 'isOnRaft' | 'staged'> {
  const move = (['backup', 'backup', 'backup', 'stopped', 'stopped', 'take-over'] as const)[
    choose('move', 6)
  ] as Run['move'];
  const isSeparate = move !== 'take-over' && choose('separate stores', 5) === 4;
  const original = move !== 'stopped' && choose('from Raft', 8) === 7;
  const restored = move === 'take-over' ? original : choose('to Raft', 8) === 7;
  const hasStaged = move === 'stopped' && !isSeparate && choose('staged jobs', 2) === 1;
  return { move, isSeparate, isOnRaft: { original, restored }, staged: hasStaged ? [101, 102, 103, 104] : [] };
}

const hasEnded =
  (condition: (run: Run) => boolean) =>
  ({ observed }: { readonly observed: Run }): boolean =>
    observed.final !== undefined && condition(observed);

const simulation: ProcessSimulation<{ a: Application }, Run> = defineProcessSimulation<{ a: Application }, Run>({
  name: 'durable',
  nodeApis: 'reject',
  variesThresholds: true,
  observed: (choose) => ({
    ...chooseMove(choose),
    moveAttempts: 0,
    hasMoved: false,
    hasWorker: choose('worker', 4) === 3,
    stage: 'original',
    backups: [],
    promised: [],
    reached: new Set(),
  }),
  processes: { a: main },
  faults: {
    processes: { gapMax: 1_200, lengthMax: 300 },
    // The process has no broker and no peer.
    network: { partitions: false, slowMax: 0 },
    broker: NO_BROKER_FAULTS,
    threads: { delayMax: 4 },
    disk: { failurePerMille: 20 },
  },
  safetyTicks: SAFETY_TICKS,
  livenessTicks: 2 * SETTLE_TICKS,
  shownActors: [],
  run: scenario,
  always: {
    'the process fails only with a typed error': ({ exits }) => {
      const exit = exits.at(-1);
      return exit?.reason !== 'failed' || isTroupeError(exit.error) || String(exit.error);
    },
  },
  finally: {
    'a restore keeps every order that was acknowledged before the backup': ({ observed: { promised, final } }) =>
      promised.every((order) => final?.orders.includes(order)) || `[${final?.orders}] lacks one of [${promised}]`,
    'every order has exactly one tell, one job and one run': ({ observed }) => addsUp(observed),
  },
  sometimes: {
    [DURING_BACKUP]: ({ observed }) => observed.reached.has(DURING_BACKUP),
    'three stores are merged': hasEnded(({ isSeparate }) => isSeparate),
    'data moves into a Raft store': hasEnded(({ isOnRaft }) => !isOnRaft.original && isOnRaft.restored),
    'data moves out of a Raft store': hasEnded(({ isOnRaft }) => isOnRaft.original && !isOnRaft.restored),
    'a stopped store is moved with staged jobs': hasEnded(({ staged }) => staged.length > 0),
    'a store is taken over': hasEnded(({ move }) => move === 'take-over'),
    'a move is interrupted and repeated': hasEnded(({ moveAttempts }) => moveAttempts > 1),
    'the process loses power': ({ exits }) => exits.at(-1)?.reason === 'power-loss',
  },
});

/** The simulation that `troupe sim durable` runs. */
export default simulation;

/** The variant for migrations and erasure. */
export const focused: readonly { readonly name: string }[] = [upkeep];
