/** A full mailbox does not block a real ring. `test/cluster/slow-consumers.test.ts` has the details, in virtual time. */

import { setImmediate } from 'node:timers/promises';
import { createSystem } from 'troupe';
import { expect, it } from 'vitest';
import { until } from '../until.ts';
import { openBooks, Sink, send } from './fixtures/flood.ts';

const LONG = { timeout: 50_000 };

it('an actor answers while its neighbour has paused their sender', { timeout: 60_000 }, async () => {
  const books = openBooks();
  await using system = await createSystem({ nodes: 1, logLevel: 'fatal', handleSigterm: false });
  const [slow, quick] = [await system.spawn(Sink), await system.spawn(Sink)];
  const stall = new AbortController();
  slow.ask.sleep(60_000, { ...LONG, signal: stall.signal }).catch(() => {});
  // This is more than the mailbox, the overflow allowance and the ring hold together.
  for (let round = 0; round < 100; round++) {
    for (let count = 0; count < 500; count++) send(slow, 'take', 0);
    await quick.room();
    await quick.ask.take(0, LONG);
    await setImmediate();
  }
  expect(() => slow.tell.take(0)).toThrow('its mailbox is full');
  stall.abort();
  await slow.room();
  slow.tell.take(0);
  await until(() => books().handled === books().sent + 102);
});
