/** Starts the shop's services on three threads, and places orders. */
import { join } from 'node:path';
import type { System } from 'troupe';
import * as cache from 'troupe/cache';
import { SnowflakeIds } from 'troupe/clocks';
import * as entity from 'troupe/entity';
import * as lock from 'troupe/lock';
import * as raft from 'troupe/raft';
import * as saga from 'troupe/saga';
import { type Cart, OrderSaga } from './order-saga.ts';
import { Config, PAYMENT_LIMIT } from './services/config.ts';
import { Gateway } from './services/gateway.ts';
import { Inventory, type Product } from './services/inventory.ts';
import { Mailer, MailServer } from './services/mailer.ts';
import { Monitor } from './services/monitor.ts';
import { Orders } from './services/orders.ts';
import { Payment } from './services/payments.ts';
import { Queue } from './services/queue.ts';
import { Registry } from './services/registry.ts';

export const NODES = ['n1', 'n2', 'n3'];
export const USUAL_PAYMENT_LIMIT = 100_000;

export type Shop = Awaited<ReturnType<typeof openShop>>;

/**
 * Opens a new shop with its data in `directory`.
 * Disposing of it stops the services, except the entities, which stop with the system.
 */
export async function openShop(system: System, directory: string, products: readonly Product[]) {
  await using resources = new AsyncDisposableStack();
  const on = (name: string) => ({ nodes: NODES, storage: { directory: join(directory, name) } });
  const replicate = async <C, Q, R, A>(machine: raft.RaftDefinition<C, Q, R, A>) => {
    const { nodes, storage } = on(machine.name);
    return resources.use(await raft.start(system, { machine, nodes, storage: { ...storage, create: true } }));
  };

  const entities = await entity.start(system, { entities: [Orders, Payment], storage: on('entities').storage });
  const config = resources.use(new raft.KeyValueStore(await replicate(Config)));
  const inventory = await replicate(Inventory);
  const queue = await replicate(Queue);
  const locks = resources.use(await lock.start(system, { ...on('locks'), requestTimeout: 30_000 }));
  const catalog = resources.use(await cache.start(system, { nodes: NODES, ttl: 2_000, near: { ttl: 200 } }));
  await config.put(PAYMENT_LIMIT, USUAL_PAYMENT_LIMIT);
  await inventory.propose({ kind: 'add', products });

  const registry = resources.use(await system.spawn(Registry, undefined, { node: 'main' }));
  const mailServer = resources.use(await system.spawn(MailServer, undefined, { node: 'main' }));
  for (const node of NODES) {
    resources.use(await system.spawn(Gateway, registry, { node, backoff: { min: 500 } }));
    resources.use(await system.spawn(Mailer, mailServer, { node }));
  }
  const sagas = resources.use(await saga.start(system, { saga: OrderSaga, env: { registry }, ...on('sagas') }));
  resources.use(await system.spawn(Monitor, registry, { node: 'main' }));

  const ids = new SnowflakeIds({ machine: 1 });

  /** Places an order. Only one order of each user is in progress at a time. */
  async function checkout(cart: Cart) {
    const id = String(await ids.next());
    await using held = await locks.lock(`user:${cart.user}`);
    return await sagas.run({ ...cart, fence: held.fence }, { id });
  }

  const owned = resources.move();
  const services = { config, inventory, entities, queue, catalog, mailServer, sagas };
  return { checkout, ...services, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}
