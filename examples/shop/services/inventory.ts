/**
 * The stock, replicated by Raft. An order first reserves its items and later buys them. A reservation that is not bought
 * in time expires, and its items become available again.
 */
import { defineRaft } from 'troupe/raft';
import { applyOnce, type Barrier, compensateOnce } from 'troupe/saga';
import { CANCELLED, plainMachine, SETTINGS, type Verdict } from './machine.ts';

export interface Product {
  readonly sku: string;
  readonly cents: number;
  /** How long a reservation lasts. */
  readonly holdMilliseconds: number;
  available: number;
  sold: number;
}

interface Items {
  readonly sku: string;
  readonly quantity: number;
}

/** What the inventory reports about itself. */
export interface Stock {
  readonly products: Map<string, Product>;
  /** The open reservations, by the idempotency key of their step. */
  readonly reservations: Map<string, Items & { readonly expiresAt: number }>;
  expired: number;
}

interface State extends Stock {
  readonly barrier: Barrier<Verdict & { readonly bought?: Items }>;
  checkedAt: number;
}

export type InventoryCommand =
  | { readonly kind: 'add'; readonly products: readonly Product[] }
  | ({ readonly kind: 'reserve'; readonly key: string } & Items)
  | { readonly kind: 'buy'; readonly key: string; readonly reservation: string }
  | { readonly kind: 'release' | 'return'; readonly key: string };

export const Inventory = defineRaft(
  import.meta,
  'Inventory',
  plainMachine({
    create: (): State => ({
      products: new Map(),
      reservations: new Map(),
      expired: 0,
      barrier: new Map(),
      checkedAt: 0,
    }),
    apply(state: State, command: InventoryCommand, { time }): Verdict {
      expire(state, time);
      switch (command.kind) {
        case 'add':
          for (const product of command.products) state.products.set(product.sku, { ...product });
          return {};
        case 'reserve':
          return applyOnce(state.barrier, command.key, time, () => reserve(state, command, time)) ?? CANCELLED;
        case 'release':
          compensateOnce(state.barrier, command.key, time, () => release(state, command.key));
          return {};
        case 'buy':
          return applyOnce(state.barrier, command.key, time, () => buy(state, command.reservation)) ?? CANCELLED;
        case 'return':
          compensateOnce(state.barrier, command.key, time, ({ bought }) => bought && restock(state, bought));
          return {};
      }
    },
    query: ({ products, reservations, expired }: State, { sku }: { readonly sku?: string }): Stock =>
      sku === undefined
        ? { products, reservations, expired }
        : { products: new Map([...products].filter(([name]) => name === sku)), reservations: new Map(), expired },
  }),
  SETTINGS,
);

function reserve(state: State, { key, sku, quantity }: Items & { readonly key: string }, time: number): Verdict {
  const product = state.products.get(sku);
  if (product === undefined || product.available < quantity) return { rejected: 'out of stock' };
  product.available -= quantity;
  state.reservations.set(key, { sku, quantity, expiresAt: time + product.holdMilliseconds });
  return {};
}

function release(state: State, key: string): void {
  const reservation = state.reservations.get(key);
  if (reservation === undefined) return;
  state.reservations.delete(key);
  productOf(state, reservation).available += reservation.quantity;
}

function buy(state: State, key: string): Verdict & { readonly bought?: Items } {
  const reservation = state.reservations.get(key);
  if (reservation === undefined) return { rejected: 'reservation expired' };
  state.reservations.delete(key);
  productOf(state, reservation).sold += reservation.quantity;
  return { bought: reservation };
}

function restock(state: State, items: Items): void {
  const product = productOf(state, items);
  product.sold -= items.quantity;
  product.available += items.quantity;
}

/** Uses the log's time, which is the same on every replica, so all of them expire the same reservations. */
function expire(state: State, time: number): void {
  if (time === state.checkedAt) return;
  state.checkedAt = time;
  for (const [key, { expiresAt }] of state.reservations) {
    if (expiresAt > time) continue;
    release(state, key);
    state.expired++;
  }
}

function productOf({ products }: State, { sku }: Items): Product {
  return products.get(sku) as Product;
}
