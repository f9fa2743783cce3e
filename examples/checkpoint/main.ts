/**
 * A system on four threads writes checkpoints to a file while it runs. It is then shut down, and a new system is
 * restored from the file. `simulation.ts` tests checkpoints under faults.
 */

import assert from 'node:assert/strict';
import { mkdtempDisposable, readFile, rename, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { createSystem, type System } from 'troupe';
import { decodeSnapshot, encodeSnapshot } from 'troupe/snapshot';
import '../textbook/outlive-reader.ts';
import { open, TOTAL } from './bank.ts';
import { count } from './count.ts';

const CHECKPOINTS = 10;

await using folder = await mkdtempDisposable(join(tmpdir(), 'checkpoint-'));
const file = join(folder.path, 'latest.snapshot');

/** Replaces the file atomically, so that it always holds a complete checkpoint. */
async function checkpoint(system: System): Promise<number> {
  const bytes = encodeSnapshot(await system.snapshot());
  await writeFile(`${file}.new`, bytes, { flush: true });
  await rename(`${file}.new`, file);
  return bytes.length;
}

let bytes = 0;
{
  await using system = await createSystem({ defaults: '0.4', nodes: 4 });
  await open(system);
  for (let taken = 0; taken < CHECKPOINTS; taken++) {
    await wait(20);
    bytes = await checkpoint(system);
  }
}
const saved = decodeSnapshot(await readFile(file));
assert.deepEqual(count(saved), TOTAL);
const inFlight = saved.channels.reduce((sum, { messages }) => sum + messages.length, 0);
console.log(`Took ${CHECKPOINTS} checkpoints. The last has ${saved.actors.length} accounts in ${bytes} bytes.`);
console.log(`It holds ${TOTAL.money} coins and 1 baton, with ${inFlight} messages in flight between threads.`);

await using system = await createSystem({ defaults: '0.4', nodes: 4, restore: saved });
await wait(50);
assert.deepEqual(count(await system.snapshot()), TOTAL);
console.log('A new system restored from it has the same totals.');
