/**
 * Runs the register on three threads with a store on disk. It kills a node, restarts the whole system, and checks that
 * every read returns the last write. `simulation.ts` runs the same core in the simulator.
 */
import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSystem } from 'troupe';
import '../textbook/outlive-reader.ts';
import { Register } from './register.ts';

await using folder = await mkdtempDisposable(join(tmpdir(), 'troupe-register-'));
const nodes = ['n1', 'n2', 'n3'];

{
  await using system = await createSystem({ nodes: 3, logLevel: 'fatal' });
  await using register = await Register.start(system, { nodes, storage: { directory: folder.path } });
  await register.request({ kind: 'write', value: 'red' }, { member: 'n1' });
  assert.equal((await register.request({ kind: 'read' }, { member: 'n2' })).value, 'red');
  console.log('n1 wrote red, and n2 read it');

  await system.kill('n1');
  await register.request({ kind: 'write', value: 'blue' }, { member: 'n3' });
  // This request waits until the node has restarted and its member has loaded its store.
  assert.equal((await register.request({ kind: 'read' }, { member: 'n1' })).value, 'blue');
  console.log('n1 was killed, n3 wrote blue, and n1 read it after its restart');
}

await using system = await createSystem({ nodes: 3 });
await using register = await Register.start(system, { nodes, storage: { directory: folder.path, create: false } });
assert.equal((await register.request({ kind: 'read' })).value, 'blue');
console.log('a new system read blue from the disk');
