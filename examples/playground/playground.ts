/** Starts the services on four threads, and keeps them under light load. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { System } from 'troupe';
import * as dht from 'troupe/dht';
import * as durable from 'troupe/durable';
import * as lock from 'troupe/lock';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import * as saga from 'troupe/saga';
import { Abd } from '../protocols/abd.ts';
import { Cart, Emails, Ledger, Order, Packer, Prices, Refund, Warehouse } from './definitions.ts';

export const NODES = ['n1', 'n2', 'n3', 'n4'];
/** A key that would run a script if the page treated it as HTML. */
export const MARKUP = '<img src=x onerror="document.title=1"><b>mallory</b>';
const CUSTOMERS = ['ann', 'bob', 'carla', 'dmitri', 'emeka', 'fatima', 'goro', MARKUP];
const ITEMS = ['tea', 'jam', 'oats', 'rice', 'soap'];

const pick = (list: readonly string[], turn: number): string => list[turn % list.length] as string;

/** Resolves when everything has started. The services stop with the system, and the load stops with `signal`. */
export async function startPlayground(system: System, directory: string, signal: AbortSignal): Promise<void> {
  const warehouse = await system.spawn(Warehouse, undefined, { name: 'warehouse', node: 'main' });
  for (const node of NODES) await warehouse.ask.hire(node);
  const retired = await system.spawn(Packer, undefined, { name: 'retired-packer', node: 'main' });
  await system.stop(retired);

  // The members store their data on disk, so that a killed one can return.
  const on = (name: string) => ({ name, storage: { directory: join(directory, name), create: true } });
  const three = NODES.slice(0, 3);
  const keys = pbft.generateKeys({ nodes: NODES });
  const prices = await raft.start(system, { machine: Prices, nodes: three, ...on('prices') });
  const register = await Abd.start(system, { nodes: three, ...on('special-offer') });
  const ledger = await pbft.start(system, { machine: Ledger, nodes: NODES, keys, ...on('ledger') });
  const sessions = await dht.start(system, { nodes: three, ...on('sessions') });
  const locks = await lock.start(system, { nodes: NODES.slice(1), ...on('locks') });
  const refunds = await saga.start(system, { saga: Refund, ...on('refunds') });
  const { queues, workflows } = await durable.start(system, {
    entities: [Cart],
    queues: [Emails],
    workflows: [Order],
    ...on('shop'),
  });
  queues.consume(Emails, async ({ payload: { to } }) => {
    await sleep(300);
    if (to === 'unknown') throw new Error('The address does not exist.');
  });

  await Promise.all(CUSTOMERS.map((customer) => system.entity(Cart, customer).ask.add('tea')));

  /** Calls fail while a node is down. The next turn simply tries again. */
  const every = async (interval: number, work: (turn: number) => unknown): Promise<void> => {
    for (let turn = 1; !signal.aborted; turn++) {
      await (async () => work(turn))().catch(() => {});
      await sleep(interval, undefined, { signal }).catch(() => {});
    }
  };
  const signed = new pbft.KeyValueStore(ledger);
  void every(100, (turn) => prices.propose({ kind: 'put', key: pick(ITEMS, turn), value: turn }));
  void every(500, (turn) => register.ask.write(pick(ITEMS, turn), { member: pick(three, turn), timeout: 500 }));
  void every(400, (turn) => signed.put(pick(CUSTOMERS, turn), turn));
  void every(100, (turn) => sessions.put(`session-${turn % 1_000}`, turn));
  void every(100, (turn) => warehouse.tell.order(turn % 150 === 10 ? 'piano' : pick(ITEMS, turn)));
  void every(500, (turn) => system.entity(Cart, pick(CUSTOMERS, turn)).ask.add(pick(ITEMS, turn)));
  void every(4_000, (turn) => refunds.run({ cents: turn % 3 === 2 ? 9_000 : 1_500 }, { id: `refund-${1_000 + turn}` }));
  void every(4_000, (turn) =>
    workflows.begin(Order, { item: pick(ITEMS, turn), needsApproval: turn % 4 === 2 }, { id: `order-${1_000 + turn}` }),
  );
  void every(500, (turn) => queues.enqueue(Emails, { to: turn % 40 === 2 ? 'unknown' : pick(CUSTOMERS, turn) }));
  void every(15_000, (turn) => retired.tell.pack(pick(ITEMS, turn)));
  void every(30_000, (turn) => turn > 1 && (turn % 2 === 0 ? sessions.join('n4') : sessions.leave('n4')));
  for (const [index, owner] of ['restock', 'audit', 'pricing', 'export'].entries())
    void every(100, () => locks.withLock(index < 3 ? 'stock/tea' : 'reports', () => sleep(1_500), { owner, signal }));
}
