/**
 * A system on four threads writes checkpoints to a file while it runs. It is then shut down, and a second version of
 * the program, with a new handler and a new field, resumes from the file. `simulation.ts` tests checkpoints under faults.
 */

import assert from 'node:assert/strict';
import { mkdtempDisposable, readFile, rename, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { createSystem, type RefOf, type System } from 'troupe';
import { decodeSnapshot, encodeSnapshot, relocateSnapshot } from 'troupe/snapshot';
import '../textbook/outlive-reader.ts';
import type { Account } from './account-v2.ts';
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
  await using system = await createSystem({ nodes: 4 });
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

// A real deployment replaces account.ts, and needs no relocation.
const restore = relocateSnapshot(saved, (url) => url.replace(/account\.ts$/, 'account-v2.ts'));
await using system = await createSystem({ nodes: 4, restore });
await wait(50);
assert.deepEqual(count(await system.snapshot()), TOTAL);
const received = await Promise.all(
  saved.actors.map((actor) => system.actorAt<RefOf<typeof Account>>(actor).ask.received()),
);
const payments = received.reduce((sum, each) => sum + each, 0);
assert.ok(payments > 0);
console.log(`Version 2 resumed from it with the same totals, and has counted ${payments} payments in its new field.`);
