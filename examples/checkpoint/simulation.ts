/**
 * Takes concurrent checkpoints in the simulator while nodes slow down, pause and crash. The seed chooses the nodes, the
 * accounts and each checkpoint's initiator.
 *
 * A checkpoint must never contain extra coins or batons, and must contain all of them unless a node has crashed. Every
 * checkpoint must complete, or be aborted because of a crash.
 *
 * `npx troupe sim examples/checkpoint/simulation.ts`
 */

import { isTroupeError, type Ref, type System } from 'troupe';
import { type ActorSimulation, type ActorWorld, defineActorSimulation } from 'troupe/sim';
import { decodeSnapshot, type SystemSnapshot } from 'troupe/snapshot';
import { Account, type AccountProtocol } from './account.ts';
import { Auditor } from './auditor.ts';
import { type Count, count, countStates } from './count.ts';

const BALANCE = 10;
const ACCOUNTS_MAX = 8;
const CHECKPOINTS = 4;

interface Observed {
  accounts: number;
  nodesEnded: number;
  taken: number;
  underWay: boolean;
  /** Whether a checkpoint started on a worker node has completed. */
  fromElsewhere: boolean;
  givenUp: boolean;
  afterAnEnd: boolean;
  wrong: string | undefined;
}

export default defineActorSimulation(simulationOf(count));

export const bugs = [
  {
    id: 'states-alone',
    what: 'the count ignores messages in flight',
    inject: (): ActorSimulation<Observed> => simulationOf(countStates),
  },
];

function simulationOf(counted: Count): ActorSimulation<Observed> {
  return {
    name: 'checkpoint',
    nodes: [1, 4],
    options: { restarts: 100 },
    faults: { processes: { crashes: () => 1 } },
    observed: () => ({
      accounts: 0,
      nodesEnded: 0,
      taken: 0,
      underWay: false,
      fromElsewhere: false,
      givenUp: false,
      afterAnEnd: false,
      wrong: undefined,
    }),
    run: async (system, world) => {
      const { observed } = world;
      system.onEvent(({ type }) => {
        if (type === 'node-down') observed.nodesEnded++;
      });
      if (!(await open(system, world))) return;
      const all: Promise<void>[] = [];
      for (let number = 0; number < CHECKPOINTS; number++) {
        await world.sleep(world.choose('pause', 30));
        all.push(checkpoint(system, world, counted));
      }
      await Promise.all(all);
    },
    always: { 'a checkpoint has all that there is, once': ({ observed }) => observed.wrong ?? true },
    sometimes: {
      'something is under way between nodes': ({ observed }) => observed.underWay,
      'one that a worker node began is whole': ({ observed }) => observed.fromElsewhere,
      'a checkpoint is given up, as a node ends': ({ observed }) => observed.givenUp,
      'a checkpoint is taken after a node has ended': ({ observed }) => observed.afterAnEnd,
    },
  };
}

/** Spawns the accounts. Returns false if a node crashed before all were spawned. */
async function open(system: System, { observed, nodes, choose }: ActorWorld<Observed>): Promise<boolean> {
  const places = ['main', ...nodes];
  observed.accounts = 2 + choose('accounts', ACCOUNTS_MAX - 1);
  const accounts: Ref<AccountProtocol>[] = [];
  for (let number = 0; number < observed.accounts; number++) {
    // A restarted account would create money, so accounts are temporary.
    const options = { node: places[choose('place', places.length)] as string, restart: 'temporary' } as const;
    try {
      accounts.push(await system.spawn(Account, { balance: BALANCE, hasBaton: number === 0 }, options));
    } catch (error) {
      if (isTroupeError(error, 'TROUPE_NODE_DOWN')) return false;
      throw error;
    }
  }
  // The graph is random, and some accounts receive no payments.
  for (const account of accounts)
    account.tell.meet(accounts.filter((other) => other !== account && choose('do they know each other', 3) > 0));
  return true;
}

/** Takes a snapshot from the main program or from an actor on a random node. */
async function take(system: System, { nodes, choose }: ActorWorld<Observed>): Promise<SystemSnapshot> {
  const node = [undefined, ...nodes][choose('initiator', nodes.length + 1)];
  if (node === undefined) return await system.snapshot({ timeout: 3_000 });
  const auditor = await system.spawn(Auditor, undefined, { node });
  return decodeSnapshot(await auditor.ask.checkpoint());
}

async function checkpoint(system: System, world: ActorWorld<Observed>, counted: Count): Promise<void> {
  const { observed } = world;
  const before = observed.nodesEnded;
  let snapshot: SystemSnapshot;
  try {
    snapshot = await take(system, world);
  } catch (error) {
    if (!isTroupeError(error, 'TROUPE_SNAPSHOT_ABORTED') && !isTroupeError(error, 'TROUPE_NODE_DOWN')) throw error;
    observed.givenUp = true;
    if (observed.nodesEnded === 0) observed.wrong ??= (error as Error).message;
    return;
  }
  observed.taken++;
  observed.fromElsewhere ||= !snapshot.id.startsWith('main/');
  observed.underWay ||= snapshot.channels.length > 0;
  observed.afterAnEnd ||= before > 0;
  const { money, batons } = counted(snapshot);
  const all = observed.accounts * BALANCE;
  // A crash loses the node's coins and baton.
  if (money > all || batons > 1 || (observed.nodesEnded === 0 && (money < all || batons < 1)))
    observed.wrong ??= `${money} of ${all} coins and ${batons} batons are in ${snapshot.id}`;
}
