import { setImmediate } from 'node:timers/promises';
import { createSystem, defineActor } from 'troupe';
import { expect, it } from 'vitest';

interface Account {
  balance: number;
}

const ACCOUNTS = 200_000;
const started = Promise.withResolvers<void>();
const closing = new AbortController();

const Bank = defineActor(import.meta, 'BusyBank', {
  init: () => ({ accounts: Array.from({ length: ACCOUNTS }, (): Account => ({ balance: 1 })) }),
  on: {
    /** Moves money between the two ends of the state in every turn of the event loop. */
    async trade({ accounts }) {
      started.resolve();
      while (!closing.signal.aborted) {
        await setImmediate();
        (accounts[0] as Account).balance--;
        (accounts.at(-1) as Account).balance++;
      }
    },
  },
});

it('a snapshot has a consistent copy of a large state that a suspended handler keeps changing', async () => {
  await using system = await createSystem({ nodes: 'inline' });
  const bank = await system.spawn(Bank, undefined, { name: 'bank' });
  bank.tell.trade();
  await started.promise;
  const { actors } = await system.snapshot().finally(() => closing.abort());
  const state = actors.find(({ name }) => name === 'bank')?.state as { accounts: Account[] };
  expect(state.accounts.reduce((sum, { balance }) => sum + balance, 0)).toBe(ACCOUNTS);
});
