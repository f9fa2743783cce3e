/** The ledger of payments, replicated by Raft. */
import { defineRaft } from 'troupe/raft';
import { applyOnce, type Barrier, compensateOnce } from 'troupe/saga';
import { CANCELLED, plainMachine, SETTINGS, type Verdict } from './machine.ts';

/** What the ledger reports about itself. */
export interface Ledger {
  /** The net amount that each order has been charged. Refunded orders are removed. */
  readonly charged: Map<string, number>;
  refunds: number;
}

interface State extends Ledger {
  readonly barrier: Barrier<{ readonly order: string; readonly cents: number }>;
}

type Command =
  | { readonly kind: 'charge'; readonly key: string; readonly order: string; readonly cents: number }
  | { readonly kind: 'refund'; readonly key: string };

export const Payments = defineRaft(
  import.meta,
  'Payments',
  plainMachine({
    create: (): State => ({ charged: new Map(), refunds: 0, barrier: new Map() }),
    apply(state: State, command: Command, { time }): Verdict {
      if (command.kind === 'refund') {
        compensateOnce(state.barrier, command.key, time, ({ order, cents }) => {
          book(state, order, -cents);
          state.refunds++;
        });
        return {};
      }
      const { key, order, cents } = command;
      const charge = applyOnce(state.barrier, key, time, () => {
        book(state, order, cents);
        return { order, cents };
      });
      return charge === undefined ? CANCELLED : {};
    },
    query: ({ charged, refunds }: State, _all: null): Ledger => ({ charged, refunds }),
  }),
  SETTINGS,
);

function book({ charged }: State, order: string, cents: number): void {
  const net = (charged.get(order) ?? 0) + cents;
  if (net === 0) charged.delete(order);
  else charged.set(order, net);
}
