/** Compares the records of the services with each other, and with the outcomes that the customers saw. */
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import type { SagaStatus } from 'troupe/saga';
import { SPENDING_LIMIT_CENTS } from '../order-saga.ts';
import { MailEvents } from '../services/events.ts';
import type { Product, Stock } from '../services/inventory.ts';
import { type Order, Orders } from '../services/orders.ts';
import { Payment } from '../services/payments.ts';
import type { Shop } from '../shop.ts';
import type { MailServer } from './mail-server.ts';

const READ = { timeout: 60_000 };

/** The final state of every service. */
export interface Books {
  readonly stock: Stock;
  /** The amount that each order has been charged, unless it was refunded. */
  readonly charged: ReadonlyMap<string, number>;
  readonly refunds: number;
  readonly orders: readonly Order[];
  readonly redeliveredEvents: number;
  readonly mailed: ReadonlySet<string>;
}

/** What went into the shop, and the status that each order id was reported with. */
export interface Expectations {
  readonly products: readonly Product[];
  readonly carts: number;
  readonly statuses: ReadonlyMap<string, SagaStatus>;
}

/** Waits until the mailers have handled every event, or a minute has passed, and then reads every service. */
export async function readBooks(shop: Shop, mail: MailServer): Promise<Books> {
  const { system } = shop;
  const deadline = Date.now() + READ.timeout;
  while ((await shop.queues.stats(MailEvents, READ)).depth > 0 && Date.now() < deadline) await sleep(100);
  const orders = await readEach(shop.entities.keys(Orders), (user) => system.entity(Orders, user).ask.list());
  const payments = await readEach(shop.entities.keys(Payment), async (id) => {
    return { id, ...(await system.entity(Payment, id).ask.read()) };
  });
  return {
    stock: await shop.inventory.read({}, READ),
    charged: new Map(payments.filter(({ isRefunded }) => !isRefunded).map(({ id, cents }) => [id, cents])),
    refunds: payments.filter(({ cents, isRefunded }) => isRefunded && cents > 0).length,
    orders: orders.flat(),
    redeliveredEvents: (await shop.queues.stats(MailEvents, READ)).retried,
    mailed: new Set(mail.mailed),
  };
}

async function readEach<T>(keys: AsyncIterable<string>, read: (key: string) => Promise<T>): Promise<T[]> {
  return await Readable.from(keys).map(read, { concurrency: 256 }).toArray();
}

/** Returns the discrepancies that each check found. The audit passes if all lists are empty. */
export function audit({ products, carts, statuses }: Expectations, books: Books): Record<string, string[]> {
  const { stock, charged, orders, mailed } = books;
  const completed = [...statuses].filter(([, status]) => status === 'completed');
  const oncePerCompleted = totals(completed, ([id]) => [id, 1]);
  const ordered = totals(orders, ({ sku, quantity }) => [sku, quantity]);
  const spent = totals(orders, ({ user, cents }) => [user, cents]);
  const left = totals(products, ({ sku, available }) => [sku, available - (ordered.get(sku) ?? 0)]);
  const prices = totals(products, ({ sku, cents }) => [sku, cents]);
  const due = totals(orders, ({ id, sku, quantity }) => [id, quantity * (prices.get(sku) ?? 0)]);
  return {
    'every cart has its own order id': statuses.size === carts ? [] : [`${statuses.size} ids for ${carts} carts`],
    'every failed order was compensated': [...statuses]
      .filter(([, status]) => status !== 'completed' && status !== 'compensated')
      .map(([id, status]) => `${id} is ${status}`),
    'the order book has exactly the completed orders': differences(
      oncePerCompleted,
      totals(orders, ({ id }) => [id, 1]),
    ),
    'payments match the orders': differences(due, charged),
    'sold items match the orders': differences(
      ordered,
      totals(stock.products.values(), ({ sku, sold }) => [sku, sold]),
    ),
    'all other items are in stock': differences(
      left,
      totals(stock.products.values(), ({ sku, available }) => [sku, available]),
    ),
    'nothing was oversold': [...left].filter(([, count]) => count < 0).map(([sku, count]) => `${sku}: ${count} left`),
    'no reservation is open': [...stock.reservations.keys()],
    'no user is over the spending limit': [...spent]
      .filter(([, cents]) => cents > SPENDING_LIMIT_CENTS)
      .map(([user, cents]) => `${user} spent ${cents}`),
    'exactly the completed orders were mailed': differences(
      oncePerCompleted,
      totals(mailed, (id) => [id, 1]),
    ),
  };
}

function totals<T>(
  items: Iterable<T>,
  entry: (item: T) => readonly [key: string, amount: number],
): Map<string, number> {
  const sums = new Map<string, number>();
  for (const item of items) {
    const [key, amount] = entry(item);
    sums.set(key, (sums.get(key) ?? 0) + amount);
  }
  return sums;
}

function differences(expected: ReadonlyMap<string, number>, found: ReadonlyMap<string, number>): string[] {
  return [...new Set([...expected.keys(), ...found.keys()])].flatMap((key) => {
    const [wanted, got] = [expected.get(key) ?? 0, found.get(key) ?? 0];
    return wanted === got ? [] : [`${key}: expected ${wanted}, found ${got}`];
  });
}
