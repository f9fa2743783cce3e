/** Clients write to a DHT while a member leaves. */
import assert from 'node:assert/strict';
import { createSystem } from 'troupe';
import { start } from 'troupe/dht';
import { format, type Part, perSecond, SYSTEM } from './part.ts';

const BATCH = 200;
const KEYS_BEFORE_LEAVE = 10_000;
const CALL = { timeout: 60_000 };

export const dht: Part = {
  title: 'DHT',
  example: 'session-store',
  async run() {
    await using system = await createSystem({ ...SYSTEM, nodes: 4 });
    await using store = await start<number>(system, {
      nodes: ['n1', 'n2', 'n3', 'n4'],
      n: 3,
      level: 'read-your-writes',
    });
    const batchFrom = (first: number): number[] => Array.from({ length: BATCH }, (_, at) => first + at);
    let written = 0;
    async function writeUntil(isDone: () => boolean): Promise<void> {
      for (; !isDone(); written += BATCH)
        await Promise.all(batchFrom(written).map((n) => store.put(`user-${n}`, n, CALL)));
    }
    const startedAt = performance.now();
    await writeUntil(() => written >= KEYS_BEFORE_LEAVE);
    let hasLeft = false;
    const [moved] = await Promise.all([store.leave('n2').finally(() => (hasLeft = true)), writeUntil(() => hasLeft)]);
    const rate = perSecond(written, startedAt);
    for (let first = 0; first < written; first += BATCH) {
      const batch = batchFrom(first);
      assert.deepEqual(await Promise.all(batch.map((n) => store.get(`user-${n}`, CALL))), batch);
    }
    return {
      rate: `${rate} writes/s, 3 copies each`,
      fault: `one of 4 members left during the writes; ${format(moved.keys)} copies moved`,
      check: `all ${format(written)} acknowledged writes were read back`,
    };
  },
};
