/**
 * The order book, replicated by Raft. A saga reads a user's spending at its start and adds an order near its end, and
 * the user's lock keeps other sagas out in between. If that lock was lost, its fencing token is rejected here.
 */
import { type Fence, FencingGuard } from 'troupe/lock';
import { defineRaft } from 'troupe/raft';
import { applyOnce, type Barrier, compensateOnce } from 'troupe/saga';
import { CANCELLED, plainMachine, SETTINGS, type Verdict } from './machine.ts';

export interface Order {
  readonly id: string;
  readonly user: string;
  readonly sku: string;
  readonly quantity: number;
  readonly cents: number;
}

interface State {
  /** The orders, by the idempotency key of their step. */
  readonly orders: Map<string, Order>;
  readonly spent: Map<string, number>;
  readonly tokens: Map<string, number>;
  readonly barrier: Barrier<Verdict>;
}

type Command =
  /** Returns the user's spending. It is a command because it also records the token, which fences earlier holders. */
  | { readonly kind: 'open'; readonly user: string; readonly fence: Fence }
  | { readonly kind: 'create'; readonly key: string; readonly order: Order; readonly fence: Fence }
  | { readonly kind: 'cancel'; readonly key: string };

const LOCK_LOST: Verdict = { rejected: 'lock lost' };

export const Orders = defineRaft(
  import.meta,
  'Orders',
  plainMachine({
    create: (): State => ({ orders: new Map(), spent: new Map(), tokens: new Map(), barrier: new Map() }),
    apply(state: State, command: Command, { time }): Verdict & { readonly spent?: number } {
      switch (command.kind) {
        case 'open':
          return holdsLock(state, command.fence) ? { spent: state.spent.get(command.user) ?? 0 } : LOCK_LOST;
        case 'create':
          return applyOnce(state.barrier, command.key, time, () => create(state, command)) ?? CANCELLED;
        case 'cancel':
          compensateOnce(state.barrier, command.key, time, () => cancel(state, command.key));
          return {};
      }
    },
    query: ({ orders }: State, _all: null): Order[] => [...orders.values()],
  }),
  SETTINGS,
);

function holdsLock({ tokens }: State, fence: Fence): boolean {
  return new FencingGuard(tokens).accepts(fence);
}

function create(state: State, { key, order, fence }: Extract<Command, { kind: 'create' }>): Verdict {
  if (!holdsLock(state, fence)) return LOCK_LOST;
  state.orders.set(key, order);
  spend(state, order.user, order.cents);
  return {};
}

function cancel(state: State, key: string): void {
  const order = state.orders.get(key);
  if (order === undefined) return;
  state.orders.delete(key);
  spend(state, order.user, -order.cents);
}

function spend({ spent }: State, user: string, cents: number): void {
  spent.set(user, (spent.get(user) ?? 0) + cents);
}
