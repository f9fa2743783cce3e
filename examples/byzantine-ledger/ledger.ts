/** A ledger replicated with PBFT, in which one replica is Byzantine. */
import { byzantine } from '@troupe/pbft/testing';
import { definePbft, type MachineDefinition } from 'troupe/pbft';

export interface Transfer {
  readonly from: string;
  readonly to: string;
  readonly amount: number;
}

type Balances = Map<string, number>;

export const ledger: MachineDefinition<Balances, Transfer, null, 'paid' | 'declined', Balances> = {
  create: () => new Map(['ada', 'bo', 'cy'].map((name) => [name, 100])),
  apply(balances, { from, to, amount }) {
    const available = balances.get(from) ?? 0;
    if (!Number.isSafeInteger(amount) || amount <= 0 || amount > available || !balances.has(to)) return 'declined';
    balances.set(from, available - amount);
    balances.set(to, (balances.get(to) ?? 0) + amount);
    return 'paid';
  },
  query: (balances) => balances,
};

/** The primary of the first view. */
export const LIAR = 'n1';

export const Ledger = definePbft(import.meta, 'Ledger', ledger, {
  pbft: { viewChangeTicks: 500, retransmitTicks: 50 },
  // A real application omits `core`.
  core: (cryptographyOf) =>
    byzantine(cryptographyOf, ({ self }, view) => {
      if (self !== LIAR) return [];
      return view === 0 ? ['equivocate'] : ['forge', 'replay'];
    }),
});
