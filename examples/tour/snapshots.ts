/** Takes Chandy–Lamport snapshots while accounts pay one another, and restores one after a thread is lost. */
import assert from 'node:assert/strict';
import { createSystem } from 'troupe';
import { open, TOTAL } from '../checkpoint/bank.ts';
import { count, countStates } from '../checkpoint/count.ts';
import { format, type Part, SYSTEM } from './part.ts';
import { measureRate } from './rate.ts';

const CHECKED = 20;

export const snapshots: Part = {
  title: 'Snapshots',
  example: 'checkpoint',
  async run() {
    await using system = await createSystem({ ...SYSTEM, nodes: 2 });
    await open(system);
    const rate = await measureRate(() => system.snapshot(), { warmUp: 500 });
    let last = await system.snapshot();
    let inFlightMax = 0;
    for (let taken = 0; taken < CHECKED; taken++) {
      last = await system.snapshot();
      assert.deepEqual(count(last), TOTAL);
      inFlightMax = Math.max(inFlightMax, TOTAL.money - countStates(last).money);
    }
    await system.kill('n2');
    await system.shutDown();
    await using restored = await createSystem({ ...SYSTEM, nodes: 2, restore: last });
    assert.deepEqual(count(await restored.snapshot()), TOTAL);
    return {
      rate: `${rate}/s of ${last.actors.length} accounts`,
      load: 'one snapshot at a time, while the accounts keep paying on 3 threads',
      fault: 'a thread was killed; a new system resumed from the last snapshot',
      check: `${CHECKED} snapshots each hold ${format(TOTAL.money)} coins, with up to ${format(inFlightMax)} in flight`,
    };
  },
};
