/**
 * Backpressure between a fast producer and a slow consumer on different threads. However much is sent, the backlog is
 * bounded by the mailbox, the node's overflow allowance and the ring buffer. The second part shows backpressure for a
 * sender that is not an actor.
 */

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { createSystem, isTroupeError } from 'troupe';
import '../textbook/outlive-reader.ts';
import { CAPACITY, Consumer, ITEM_SIZE, Producer } from './stages.ts';

const ITEMS = 40_000;
const RING_BYTES = 65_536;
/** Extra messages that a node accepts for full mailboxes, so that one slow actor does not block messages to others. */
const OVERFLOW_ALLOWANCE = 4_096;
/** The mailbox, the overflow allowance, the ring buffer, and some slack for messages in transit on either side. */
const WAITING_MAX = CAPACITY + OVERFLOW_ALLOWANCE + RING_BYTES / ITEM_SIZE + 256;

await using system = await createSystem({ nodes: 2, ringBytes: RING_BYTES });
const consumer = await system.spawn(Consumer, undefined, { node: 'n2' });
const producer = await system.spawn(Producer, consumer, { node: 'n1' });

producer.tell.produce(ITEMS);
let most = 0;
for (;;) {
  // The counters are in shared memory, so reading them does not interrupt the nodes.
  const counters = system.counters();
  const [made, taken] = [counters.get('n1')?.ended ?? 0, counters.get('n2')?.begun ?? 0];
  most = Math.max(most, made - taken);
  if (taken >= ITEMS) break;
  await sleep(1);
}
const { taken, inOrder } = await consumer.ask.summary();
const megabytes = (ITEMS * ITEM_SIZE) / 2 ** 20;
console.log(`${taken} items (${megabytes.toFixed(0)} MiB) arrived in order. At most ${most} were queued.`);
assert.deepEqual({ taken, inOrder }, { taken: ITEMS, inOrder: true });
assert.ok(most > 0 && most <= WAITING_MAX, `Expected at most ${WAITING_MAX} waiting, got ${most}.`);

// Code outside an actor cannot be paused. Sending to a full mailbox throws, and `room()` waits for free capacity.
const near = await system.spawn(Consumer, undefined, { node: 'main' });
let refusals = 0;
for (let serial = 0; serial < 4 * CAPACITY;) {
  try {
    near.tell.item({ serial, text: 'from outside' });
    serial++;
  } catch (error) {
    if (!isTroupeError(error, 'TROUPE_MAILBOX_FULL')) throw error;
    if (refusals++ === 0) console.log(`${error.code}: ${error.message}`);
    await near.room();
  }
}
await near.room();
const { taken: all } = await near.ask.summary();
console.log(`${all} items were sent from outside an actor, which waited ${refusals} times for a full mailbox.`);
assert.equal(all, 4 * CAPACITY);
assert.ok(refusals > 0);
