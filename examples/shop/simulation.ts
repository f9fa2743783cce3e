/**
 * Runs the shop's start-up code in a simulated process, which is killed, stopped and loses power while its threads
 * crash. The customers are outside the process. When the faults end, the audit compares the books with what they saw.
 */
import { createSystem, isTroupeError } from 'troupe';
import type { SagaStatus } from 'troupe/saga';
import { defineProcessSimulation, NO_BROKER_FAULTS, type ProcessProperties, type ProcessWorld } from 'troupe/sim';
import type { Cart } from './order-saga.ts';
import { audit, type Books, readBooks } from './run/audit.ts';
import { MailServer } from './run/mail-server.ts';
import type { Card } from './services/gateway.ts';
import type { Product } from './services/inventory.ts';
import { NODES, openShop, RULES, type Shop } from './shop.ts';

const MAIL_URL = 'https://mail.test';
const USERS = ['ann', 'bob'];
const CARDS: readonly Card[] = ['good', 'good', 'good', 'declined', 'flaky'];
/** Cake sells out, and its reservations expire before a slow customer has paid. */
const PRODUCTS: readonly Product[] = [
  { sku: 'tea', cents: 3_000, holdMilliseconds: 30_000, available: 100, sold: 0 },
  { sku: 'cake', cents: 500, holdMilliseconds: 500, available: 3, sold: 0 },
];

interface Observed {
  /** The number of orders that reached the shop. */
  carts: number;
  readonly statuses: Map<string, SagaStatus>;
  /** The number of orders whose outcome the customer learned only by repeating the checkout. */
  repeated: number;
  books: Books | undefined;
}

type World = ProcessWorld<{ shop: Shop }, Observed>;

function mainWith(rules: typeof RULES) {
  return async (): Promise<Shop> =>
    await openShop(await createSystem({ nodes: NODES }), {
      directory: './data',
      products: PRODUCTS,
      mailUrl: MAIL_URL,
      rules,
    });
}

function exited(reason: string): ProcessProperties<Observed>[string] {
  return ({ exits }) => exits.some((exit) => exit.reason === reason);
}

const simulation = defineProcessSimulation({
  name: 'shop',
  observed: (): Observed => ({ carts: 0, statuses: new Map(), repeated: 0, books: undefined }),
  processes: { shop: mainWith(RULES) },
  // The shop has no broker and no peer.
  faults: {
    processes: { gapMax: 1_500, lengthMax: 500 },
    network: { partitions: false, slowMax: 0 },
    broker: NO_BROKER_FAULTS,
  },
  safetyTicks: 4_000,
  // The shop's actors poll and send heartbeats, which would fill the diagram.
  shownActors: [],
  async run(world) {
    const mail = new MailServer();
    world.serve(MAIL_URL, ({ url }) => new Response(null, { status: mail.accept(url) }));
    await Promise.all(USERS.map((user) => customer(world, user)));
    await world.whenUp('shop');
    world.observed.books = await world.call('shop', (shop) => readBooks(shop, mail), { label: 'read the books' });
  },
  always: {
    'the audit passes': ({ observed: { carts, statuses, books } }) => {
      if (books === undefined) return true;
      const findings = Object.entries(audit({ products: PRODUCTS, carts, statuses }, books));
      return findings.flatMap(([check, found]) => found.map((text) => `${check}: ${text}`)).join('\n') || true;
    },
  },
  sometimes: {
    'the shop is killed': exited('killed'),
    'the shop loses power': exited('power-loss'),
    'the shop stops gracefully': exited('stopped'),
    'a customer repeats a checkout': ({ observed }) => observed.repeated > 0,
    'a payment is refunded': ({ observed }) => (observed.books?.refunds ?? 0) > 0,
  },
});

export default simulation;

export const bugs = [
  {
    id: 'restock-on-start',
    what: 'every start adds all products again, which resets their stock',
    inject: (): typeof simulation => ({
      ...simulation,
      processes: { shop: mainWith({ ...RULES, productsToAdd: (products) => products }) },
    }),
  },
];

async function customer(world: World, user: string): Promise<void> {
  while (!world.isHealed) {
    await world.whenUp('shop');
    const cart: Cart = {
      user,
      sku: world.pick('product', PRODUCTS).sku,
      quantity: 1 + world.choose('quantity', 3),
      card: world.pick('card', CARDS),
      confirmMilliseconds: world.pick('time to pay', [0, 0, 600]),
    };
    const id = await world.call('shop', (shop) => shop.newOrderId(), { label: `${user} opens a cart` }).catch(ignore);
    if (id !== undefined) await order(world, id, cart);
    await world.sleep(100 + world.choose('pause', 400));
  }
}

/** Repeats the checkout until the customer knows its outcome. */
async function order(world: World, id: string, cart: Cart): Promise<void> {
  const { observed } = world;
  const checkout = async (shop: Shop): Promise<SagaStatus> => (await shop.checkout(id, cart)).status;
  for (let isRepeat = false; ; isRepeat = true) {
    const label = `${cart.user} orders ${cart.quantity} ${cart.sku}${isRepeat ? ' again' : ''}`;
    try {
      observed.statuses.set(id, await world.call('shop', checkout, { label }));
      observed.carts++;
      if (isRepeat) observed.repeated++;
      return world.completed();
    } catch (error) {
      // A customer who cannot reach the shop leaves. This also lets the shrinker remove the order.
      if (!isRepeat && isTroupeError(error, 'TROUPE_SIM_NOT_DELIVERED')) return;
      ignore(error);
    }
    await world.sleep(100);
    await world.whenUp('shop');
  }
}

/** A Troupe error leaves the customer without an answer. Any other error is a bug, and fails the run. */
function ignore(error: unknown): undefined {
  if (!isTroupeError(error)) throw error;
}
