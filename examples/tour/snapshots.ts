/** Takes Chandy–Lamport snapshots while accounts pay one another, and restores one after a thread is lost. */
import assert from 'node:assert/strict';
import { createSystem } from 'troupe';
import { open, TOTAL } from '../checkpoint/bank.ts';
import { count, countStates } from '../checkpoint/count.ts';
import { format, type Part, perSecond, SYSTEM } from './part.ts';

export const snapshots: Part = {
  title: 'Snapshots',
  example: 'checkpoint',
  async run() {
    await using system = await createSystem({ ...SYSTEM, nodes: 2 });
    await open(system);
    let last = await system.snapshot();
    let taken = 0;
    let inFlightMax = 0;
    const startedAt = performance.now();
    for (; performance.now() - startedAt < 2_000; taken++) {
      last = await system.snapshot();
      assert.deepEqual(count(last), TOTAL);
      inFlightMax = Math.max(inFlightMax, TOTAL.money - countStates(last).money);
    }
    const rate = perSecond(taken, startedAt);
    await system.kill('n2');
    await system.shutDown();
    await using restored = await createSystem({ ...SYSTEM, nodes: 2, restore: last });
    assert.deepEqual(count(await restored.snapshot()), TOTAL);
    return {
      rate: `${rate}/s of ${last.actors.length} accounts that keep paying`,
      fault: 'a thread was killed; a new system resumed from the last snapshot',
      check: `each has exactly ${format(TOTAL.money)} coins, with up to ${format(inFlightMax)} in flight`,
    };
  },
};
