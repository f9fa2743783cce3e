/**
 * Runs the bank's unchanged actors in the simulator while nodes pause, slow down and crash. Money must never be
 * created. It must not be lost either, unless a crash interrupts a transfer.
 *
 * `npx troupe sim examples/bank/simulation.ts`
 */

import { isTroupeError, type RefOf, type System } from 'troupe';
import { type ActorWorld, defineActorSimulation } from 'troupe/sim';
import { Bank, type Charter } from './bank.ts';
import { Journal } from './journal.ts';

const ACCOUNTS = ['ann', 'bob', 'cat'] as const;
const TOTAL = 100_00;
const TRANSFERS = 10;

interface Observed {
  refused: number;
  done: number;
  /** The number of transfers whose outcome is unknown. */
  unknown: number;
}

export default defineActorSimulation<Observed>({
  name: 'bank',
  nodes: 2,
  faults: { processes: { crashes: () => 1 } },
  observed: () => ({ refused: 0, done: 0, unknown: 0 }),
  run: async (system, world) => {
    // The journal represents a database, so it runs on a node that never fails.
    const journal = await system.spawn(Journal, undefined, { node: 'main' });
    await journal.ask.record({ account: 'ann', amount: TOTAL });
    const bank = await open(system, { journal, accounts: ACCOUNTS });
    await Promise.all(Array.from({ length: TRANSFERS }, () => transfer(bank, world)));
  },
  always: {
    'no cent is made': ({ actors }) => sum(actors(Journal)) <= TOTAL,
  },
  finally: {
    'no cent is lost': ({ actors, observed }) =>
      observed.unknown > 0 || sum(actors(Journal)) === TOTAL || `${TOTAL - sum(actors(Journal))} cents are missing`,
  },
  sometimes: {
    'a transfer is refused': ({ observed }) => observed.refused > 0,
    'a transfer is done': ({ observed }) => observed.done > 0,
    'nobody knows what became of a transfer': ({ observed }) => observed.unknown > 0,
  },
});

/** Spawns the bank, and retries if its node crashes meanwhile. */
async function open(system: System, charter: Charter): Promise<RefOf<typeof Bank>> {
  for (;;) {
    try {
      return await system.spawn(Bank, charter, { node: 'n1' });
    } catch (error) {
      if (!isTroupeError(error, 'TROUPE_NODE_DOWN')) throw error;
      await system.whenUp('n1');
    }
  }
}

async function transfer(bank: RefOf<typeof Bank>, world: ActorWorld<Observed>): Promise<void> {
  const one = (label: string) => ACCOUNTS[world.choose(label, ACCOUNTS.length)] as string;
  const [from, to, amount] = [one('from'), one('to'), 1 + world.choose('amount', TOTAL)];
  await world.sleep(world.choose('when', 1_000));
  try {
    await bank.ask.transfer({ from, to, amount });
    world.observed.done++;
  } catch (error) {
    if (isTroupeError(error, 'TROUPE_REFUSED')) world.observed.refused++;
    else world.observed.unknown++;
  }
}

function sum(journals: readonly { readonly state: { readonly balances: ReadonlyMap<string, number> } }[]): number {
  return journals.flatMap(({ state }) => [...state.balances.values()]).reduce((total, balance) => total + balance, 0);
}
