/** Clients write to a DHT while a member leaves. */
import assert from 'node:assert/strict';
import { createSystem } from 'troupe';
import { start } from 'troupe/dht';
import { format, type Part, SYSTEM } from './part.ts';
import { measureRate } from './rate.ts';

const IN_FLIGHT = 256;
const BATCH = 200;
const KEYS_BEFORE_LEAVE = 5_000;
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
    const put = (n: number) => store.put(`load-${n % 1_000}`, n, CALL);
    const rate = await measureRate(put, { callers: IN_FLIGHT, warmUp: 2_000 });
    const batchFrom = (first: number): number[] => Array.from({ length: BATCH }, (_, at) => first + at);
    let written = 0;
    async function writeUntil(isDone: () => boolean): Promise<void> {
      for (; !isDone(); written += BATCH)
        await Promise.all(batchFrom(written).map((n) => store.put(`user-${n}`, n, CALL)));
    }
    await writeUntil(() => written >= KEYS_BEFORE_LEAVE);
    let hasLeft = false;
    const [moved] = await Promise.all([store.leave('n2').finally(() => (hasLeft = true)), writeUntil(() => hasLeft)]);
    for (let first = 0; first < written; first += BATCH) {
      const batch = batchFrom(first);
      assert.deepEqual(await Promise.all(batch.map((n) => store.get(`user-${n}`, CALL))), batch);
    }
    return {
      rate: `${rate} writes/s on 4 members`,
      load: `puts in memory with 3 copies each, ${IN_FLIGHT} in flight`,
      fault: `one of 4 members left during more writes; ${format(moved.keys)} copies moved`,
      check: `all ${format(written)} acknowledged writes were read back`,
    };
  },
};
