/** Takes snapshots of a bank on three processes, under faults of the broker, the network, processes and threads. */
import type { System } from '@troupe/actors';
import { nats } from '@troupe/nats';
import { isTroupeError } from '@troupe/protocol';
import { defineProcessSimulation, type ProcessWorld, type SimulatedProcess } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import { Account, type AccountRef, type Audit, auditOf, expectedTotal, OPENING, totalOf } from './cluster-bank.ts';

const PROCESSES = ['a', 'b', 'c'];
const ROUNDS = 3;
/** Longer than `peerTimeout`, so that an outage can end a link. */
const OUTAGE_MAX = 1_200;

/** The history of a run. */
export interface Observed {
  /** The process that has a worker thread, if any. */
  readonly threaded: string | undefined;
  readonly audits: Audit[];
  /** The position of the first audit after the faults, from which on no money may be lost. */
  faultFreeFrom: number;
  readonly aborts: Set<unknown>;
}

/** What a process offers to the scenario. */
export interface Branch {
  readonly system: System;
  /** Starts a burst of transfers. */
  trade(): Promise<void>;
}

type World = ProcessWorld<Record<string, Branch>, Observed>;

async function main({ name, incarnation, observed }: SimulatedProcess<Observed>): Promise<Branch> {
  const system = await createSystem({
    nodes: name === observed.threaded ? 1 : 'inline',
    cluster: nats({ servers: 'broker:4222', name: 'bank', process: name, snapshots: true, peerTimeout: 800 }),
    definitions: [Account],
  });
  const payer = await system.spawn(Account, `${name}${incarnation} payer`, { offer: 'payers', restart: 'temporary' });
  const collector = await system.spawn(Account, `${name}${incarnation} collector`, { node: 'main' });
  return {
    system,
    async trade() {
      const others = (await system.find('payers')) as unknown as AccountRef[];
      payer.tell.pay({ others, count: 7 });
      collector.tell.collect({ others, count: 4 });
    },
  };
}

/** Resolves with whether the snapshot completed. Any error other than an abort or a stopped process fails the run. */
async function audit(world: World, cluster: true | readonly string[]): Promise<boolean> {
  try {
    const initiator = world.pick('initiator', PROCESSES);
    world.observed.audits.push(
      auditOf(await world.call(initiator, ({ system }) => system.snapshot({ cluster, timeout: 2_000 }))),
    );
    world.completed();
    return true;
  } catch (error) {
    if (isTroupeError(error, 'TROUPE_SNAPSHOT_ABORTED')) world.observed.aborts.add(error.data['reason']);
    else if (!isTroupeError(error) || !/^TROUPE_(SIM_|STOPPED)/.test(error.code)) throw error;
    return false;
  }
}

async function auditAll(world: World, delay: number): Promise<void> {
  do await world.sleep(delay);
  while (!(await audit(world, PROCESSES)));
}

const trade = (world: World): Promise<unknown> =>
  Promise.allSettled(PROCESSES.map((name) => world.call(name, (branch) => branch.trade())));

/** Random faults seldom hit the few milliseconds of a snapshot, so the scenario aims some. */
function disturb(world: World): void {
  const victim = world.pick('victim', PROCESSES);
  const fault = world.choose('aimed fault', 6);
  if (fault === 4) world.broker.disconnect(victim);
  if (fault === 5) world.partition([victim], 1 + world.choose('outage', OUTAGE_MAX));
}

/** The simulation that `troupe sim cluster-snapshot` runs. */
export default defineProcessSimulation<Record<string, Branch>, Observed>({
  name: 'cluster-snapshot',
  nodeApis: 'reject',
  observed: (choose) => ({
    threaded: PROCESSES[choose('threaded process', 4) - 1],
    audits: [],
    faultFreeFrom: Infinity,
    aborts: new Set(),
  }),
  processes: Object.fromEntries(PROCESSES.map((name) => [name, main])),
  faults: { processes: { gapMax: 600, lengthMax: OUTAGE_MAX }, network: { slowMax: 20 } },
  safetyTicks: 2_500,
  async run(world) {
    await Promise.all(PROCESSES.map(world.whenUp));
    const trades: Promise<unknown>[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      trades.push(trade(world));
      world.after(world.choose('fault at', 30), () => disturb(world));
      await world.sleep(world.choose('snapshot at', 12));
      await Promise.all(Array.from({ length: 1 + world.choose('concurrent snapshots', 2) }, () => audit(world, true)));
    }
    world.heal();
    await Promise.all([...trades, ...PROCESSES.map(world.whenUp)]);
    await auditAll(world, 300);
    world.observed.faultFreeFrom = world.observed.audits.length - 1;
    await trade(world);
    await auditAll(world, 1 + world.choose('snapshot at', 12));
    await auditAll(world, 100);
  },
  finally: {
    'every snapshot has the right total': ({ observed: { audits } }) => {
      const wrong = audits.find((each) => totalOf(each) !== expectedTotal(each, audits));
      return wrong === undefined || `a snapshot has ${totalOf(wrong)} instead of ${expectedTotal(wrong, audits)}`;
    },
    // `expectedTotal` reads only snapshots, so it would blame a fault for a message or an account that they all lack.
    'without faults, no money or account is missing': ({ observed: { audits, faultFreeFrom, threaded } }) => {
      const later = audits.slice(faultFreeFrom);
      if (new Set(later.map(totalOf)).size > 1) return `the totals are ${later.map(totalOf).join(', ')}`;
      // The payer on a worker thread does not survive that thread.
      const least = 2 * PROCESSES.length - (threaded === undefined ? 0 : 1);
      return later.every(({ accounts }) => accounts.length >= least) || 'a snapshot lacks an account';
    },
  },
  sometimes: {
    'a snapshot has money in a tell': ({ observed }) => observed.audits.some(({ deposits }) => deposits.length > 0),
    'a snapshot has money in a reply': ({ observed }) => observed.audits.some(({ replies }) => replies.length > 0),
    'a lost link aborts a snapshot': ({ observed }) => observed.aborts.has('a process is unreachable'),
    'a fault loses money': ({ observed }) =>
      observed.audits.some((each) => totalOf(each) < OPENING * each.accounts.length),
  },
});
