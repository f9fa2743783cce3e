/**
 * Simulates durable entities with the runtime and stores that ship. Each seed chooses a deployment: one process with a
 * directory, two systems on one store, or a cluster. Processes are killed, stopped, paused and cut off, threads crash,
 * join and leave, disks fail or fill up, and a shared store loses a commit. Some handlers share a limiter.
 */

import { isTroupeError } from '@troupe/protocol';
import { defineProcessSimulation, type ProcessProperties, type ProcessSimulation } from '@troupe/sim';
import { ACCOUNT_CONDITIONS, ACCOUNT_PROPERTIES, conservedTotal, readAccounts, useAccount } from './accounts.ts';
import { type Application, DEPLOYMENTS, main } from './application.ts';
import { attempt, CALL_CONDITIONS, type World } from './calls.ts';
import { firedReminders, JOURNAL_CONDITIONS, JOURNAL_PROPERTIES, readJournals, useJournal } from './journals.ts';
import { LOSS_CONDITIONS, LOSS_PROPERTIES, loseCommit } from './lost-commits.ts';
import { Run } from './run.ts';

const SAFETY_TICKS = 3_000;
const OPERATIONS = 14;
const PAUSE_MAX = 300;
/** Covers the longest backoff of a reminder or a message. */
const SETTLE_TICKS = 130_000;
const POLL_TICKS = 2_000;

const CONDITIONS = [
  ...DEPLOYMENTS.map(({ name }) => name),
  ...CALL_CONDITIONS,
  ...JOURNAL_CONDITIONS,
  ...ACCOUNT_CONDITIONS,
  ...LOSS_CONDITIONS,
  'a node is added or removed',
];

const simulation: ProcessSimulation<Record<string, Application>, Run> = defineProcessSimulation<
  Record<string, Application>,
  Run
>({
  name: 'entity',
  nodeApis: 'reject',
  variesThresholds: true,
  observed: (choose) => new Run(choose),
  processes: { a: main, b: main, c: main },
  faults: {
    processes: { gapMax: 400, lengthMax: 2_000 },
    threads: { delayMax: 6 },
    disk: { failurePerMille: 50, full: true },
  },
  safetyTicks: SAFETY_TICKS,
  livenessTicks: 2 * SETTLE_TICKS,
  shownActors: [],
  async run(world) {
    const { processes, isCluster } = world.observed.deployment;
    for (const process of world.processes) if (!processes.includes(process)) world.kill(process);
    await world.whenUp('a');
    await Promise.all([
      changeNodes(world),
      loseCommit(world, SAFETY_TICKS / 2),
      ...[useJournal, useJournal, useAccount, useAccount].map((use) => client(world, use)),
    ]);
    world.heal();
    // The overlap of two systems ends, and the first must take over what the second has left.
    if (!isCluster && processes.includes('b')) await world.whenUp('b').then(() => world.stop('b'));
    await settle(world);
  },
  always: {
    'a process fails only with a typed error': ({ exits }) => {
      const exit = exits.at(-1);
      return (
        exit?.reason !== 'failed' || isTroupeError(exit.error) || `'${exit.process}' failed: ${String(exit.error)}`
      );
    },
  },
  finally: { ...JOURNAL_PROPERTIES, ...ACCOUNT_PROPERTIES, ...LOSS_PROPERTIES },
  sometimes: {
    ...Object.fromEntries(CONDITIONS.map((name) => [name, ({ observed }) => observed.reached.has(name)])),
    'a process stops gracefully': ({ exits }) =>
      exits.some(({ process, reason }) => process === 'a' && reason === 'stopped'),
    'a process loses power': ({ exits }) => exits.at(-1)?.reason === 'power-loss',
  } satisfies ProcessProperties<Run>,
});

async function client(world: World, operate: (world: World) => Promise<void>): Promise<void> {
  for (let count = 0; count < OPERATIONS; count++) {
    await world.sleep(world.choose('pause', PAUSE_MAX));
    await operate(world);
  }
}

async function changeNodes(world: World): Promise<void> {
  const change = world.pick('change of nodes', ['none', 'add', 'remove']);
  if (change === 'none' || world.observed.workers === 0) return;
  await world.sleep(world.choose('change after', SAFETY_TICKS / 2));
  const { type } = await attempt(world, `${change} a node`, async ({ system }) => {
    await (change === 'add' ? system.addNode('added') : system.removeNode('n1'));
  });
  if (type === 'ok') world.observed.reached.add('a node is added or removed');
}

/**
 * Waits for reminders and messages, and reads the final state. A call could wake an entity that the runtime has
 * forgotten, so there is only one read. A cluster is polled instead, because its idle time is expensive to simulate.
 */
async function settle(world: World): Promise<void> {
  const end = world.now + SETTLE_TICKS;
  do {
    await world.sleep(world.observed.deployment.isCluster ? POLL_TICKS : SETTLE_TICKS);
    await Promise.all([readJournals(world), readAccounts(world)]);
  } while (world.now < end && (firedReminders(world) !== true || conservedTotal(world) !== true));
}

/** The simulation of entities that `troupe sim entity` runs. */
export default simulation;
