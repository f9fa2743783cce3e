/** Starts the shop's services on three threads, and places orders. */
import { join } from 'node:path';
import { isTroupeError, type System } from 'troupe';
import * as cache from 'troupe/cache';
import { SnowflakeIds } from 'troupe/clocks';
import * as durable from 'troupe/durable';
import * as lock from 'troupe/lock';
import * as raft from 'troupe/raft';
import * as saga from 'troupe/saga';
import { type Cart, OrderSaga } from './order-saga.ts';
import { Config, PAYMENT_LIMIT } from './services/config.ts';
import { OrderEvents } from './services/events.ts';
import { Gateway } from './services/gateway.ts';
import { Inventory, type Product, type Stock } from './services/inventory.ts';
import { Mailer } from './services/mailer.ts';
import { Monitor } from './services/monitor.ts';
import { Orders } from './services/orders.ts';
import { Payment } from './services/payments.ts';
import { Registry } from './services/registry.ts';

export const NODES = ['n1', 'n2', 'n3'];
export const USUAL_PAYMENT_LIMIT = 100_000;

export type Shop = Awaited<ReturnType<typeof openShop>>;

/** The decisions of the start-up code. The simulation replaces one to plant a bug. */
export const RULES = {
  /** A product that the inventory already has keeps its stock. */
  productsToAdd: (products: readonly Product[], stock: Stock): readonly Product[] =>
    products.filter(({ sku }) => !stock.products.has(sku)),
};

export interface ShopOptions {
  readonly directory: string;
  /** The products, each with its initial stock. */
  readonly products: readonly Product[];
  /** The origin of the mail provider. */
  readonly mailUrl: string;
  readonly rules?: typeof RULES;
}

/**
 * Opens the shop whose data is in `directory`, or creates it. Orders that were in progress resume.
 * Disposing of it stops the services, except the entities, which stop with the system.
 */
export async function openShop(system: System, { directory, products, mailUrl, rules = RULES }: ShopOptions) {
  await using resources = new AsyncDisposableStack();
  const on = (name: string) => ({ nodes: NODES, storage: { directory: join(directory, name) } });
  const replicate = async <C, Q, R, A>(machine: raft.RaftDefinition<C, Q, R, A>) => {
    const { nodes, storage } = on(machine.name);
    return resources.use(await raft.start(system, { machine, nodes, storage: { ...storage, create: true } }));
  };

  const { entities, queues } = await durable.start(system, {
    entities: [Orders, Payment],
    queues: [OrderEvents],
    storage: on('durable').storage,
  });
  resources.use(queues);
  const config = resources.use(new raft.KeyValueStore(await replicate(Config)));
  const inventory = await replicate(Inventory);
  const locks = resources.use(await lock.start(system, { ...on('locks'), ttl: 3_000, requestTimeout: 30_000 }));
  const catalog = resources.use(await cache.start(system, { nodes: NODES, ttl: 2_000, near: { ttl: 200 } }));
  await config.compareAndSet(PAYMENT_LIMIT, { revision: 0 }, USUAL_PAYMENT_LIMIT);
  await inventory.propose({ kind: 'add', products: rules.productsToAdd(products, await inventory.read({})) });

  const registry = resources.use(await system.spawn(Registry, undefined, { node: 'main' }));
  for (const node of NODES) {
    resources.use(await system.spawn(Gateway, registry, { node, backoff: { min: 500 } }));
    resources.use(await system.spawn(Mailer, mailUrl, { node }));
  }
  const sagas = resources.use(await saga.start(system, { saga: OrderSaga, env: { registry }, ...on('sagas') }));
  resources.use(await system.spawn(Monitor, registry, { node: 'main' }));

  const ids = new SnowflakeIds({ machine: 1 });

  /** Returns the id for a customer's next order. */
  async function newOrderId(): Promise<string> {
    return String(await ids.next());
  }

  /**
   * Places an order. Only one order of each user is in progress at a time.
   * A customer who got no answer repeats the call with the same id, and gets the outcome of the first call.
   */
  async function checkout(id: string, cart: Cart) {
    const held = await locks.lock(`user:${cart.user}`);
    try {
      return await sagas.run({ ...cart, fence: held.fence }, { id });
    } catch (error) {
      // The first call started the saga with another fencing token.
      if (isTroupeError(error, 'TROUPE_SAGA_ID_CONFLICT')) return await sagas.wait(id);
      throw error;
    } finally {
      // The saga's steps check the fence, so its outcome holds even if the lock was lost. An unreleased lock expires.
      await held.unlock().catch(() => {});
    }
  }

  const owned = resources.move();
  const services = { system, config, inventory, entities, queues, catalog, sagas };
  return { newOrderId, checkout, ...services, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}
