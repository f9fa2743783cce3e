/**
 * One workload against Raft, the DHT at `eventual` and a single node, through a network partition.
 *
 * A client on each of five nodes adds items to shopping carts by reading a cart and writing it back. The clients take
 * turns, so every anomaly comes from the partition and none from a race. Time is virtual and the run is deterministic.
 */
import assert from 'node:assert/strict';
import type { NodeId } from 'troupe/protocol';
import '../textbook/outlive-reader.ts';
import { type Connected, eventualDht, NODES, raftGroup, type Store, singleNode } from './stores.ts';

const CARTS = ['ann', 'bob', 'cy', 'dee', 'eve', 'flo', 'gus'];
const MINORITY: readonly string[] = ['n1', 'n2'];
const ADDITIONS_PER_PHASE = 70;
/** Long enough for an election or for anti-entropy, in ticks. */
const SETTLING_TIME = 2_000;

function measure(create: (connected: Connected) => Store) {
  let isPartitioned = false;
  const store = create((from, to) => !isPartitioned || MINORITY.includes(from) === MINORITY.includes(to));
  const acknowledged = new Map(CARTS.map((cart) => [cart, [] as string[]]));
  const missingFrom = (cart: string, value: string): number =>
    acknowledged.get(cart)?.filter((item) => !value.split(' ').includes(item)).length ?? 0;
  const tally = { acknowledged: 0, rejected: 0, stale: 0, lost: 0 };
  let turn = 0;

  function addItem(): void {
    const client = NODES[turn % NODES.length] as NodeId;
    const cart = CARTS[turn % CARTS.length] as string;
    const item = `item-${turn++}`;
    const value = store.get(client, cart);
    if (value !== undefined && missingFrom(cart, value) > 0) tally.stale++;
    if (value === undefined || !store.put(client, cart, `${value} ${item}`)) tally.rejected++;
    else {
      tally.acknowledged++;
      acknowledged.get(cart)?.push(item);
    }
  }

  store.idle(SETTLING_TIME);
  for (let i = 0; i < ADDITIONS_PER_PHASE; i++) addItem();
  assert.deepEqual(
    tally,
    { acknowledged: ADDITIONS_PER_PHASE, rejected: 0, stale: 0, lost: 0 },
    'before the partition',
  );
  tally.acknowledged = 0;
  isPartitioned = true;
  for (let i = 0; i < ADDITIONS_PER_PHASE; i++) addItem();
  isPartitioned = false;
  store.idle(SETTLING_TIME);
  for (const cart of CARTS) {
    const values = new Set(NODES.map((client) => store.get(client, cart)));
    const [value] = values;
    assert(values.size === 1 && value !== undefined, `all clients must see the same cart '${cart}' after healing`);
    tally.lost += missingFrom(cart, value);
  }
  return tally;
}

const results = { Raft: measure(raftGroup), 'DHT, eventual': measure(eventualDht), 'single node': measure(singleNode) };

console.log(`${ADDITIONS_PER_PHASE} additions while n1 and n2 are cut off from n3, n4 and n5:`);
console.table(results);
console.log(`rejected  the client got an error or no answer
stale     a read lacked an item that had been acknowledged
lost      an acknowledged item was missing after the partition had healed

Raft serves only the majority, and a single node serves only its own side. Both stay consistent.
The DHT serves both sides. Each cart keeps its last write, so additions on the other side are lost.
A store with a merge function, such as orSet.merge, keeps them.`);

const { Raft: raft, 'DHT, eventual': dht, 'single node': single } = results;
for (const { stale, lost } of [raft, single]) assert.deepEqual({ stale, lost }, { stale: 0, lost: 0 });
assert(dht.rejected < raft.rejected && raft.rejected < single.rejected, 'the DHT must be the most available');
assert(dht.stale > 0 && dht.lost > 0, 'the DHT must have given up consistency');
