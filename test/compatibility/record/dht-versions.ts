/** Writes a last-writer DHT and one that keeps siblings. `../services.test.ts` expects exactly these values. */
import { join } from 'node:path';
import { createSystem } from 'troupe';
import * as dht from 'troupe/dht';

export async function recordDhtVersions(directory: string): Promise<void> {
  await using system = await createSystem({ nodes: 'inline', logLevel: 'fatal' });
  const nodes = ['n1', 'n2', 'n3'].map((id) => ({ id, node: 'main' }));
  for (const conflicts of ['last-writer', 'siblings'] as const) {
    await using store = await dht.start(system, {
      nodes,
      conflicts,
      storage: { directory: join(directory, conflicts) },
    });
    await store.put('title', 'Draft', { w: 3 });
    await store.put('title', 'Final', { w: 3 });
    await store.put('deleted', 1, { w: 3 });
    // Two replicas keep the value, so the key returns if the tombstone of the third is not read.
    await store.delete('deleted', { n: 1, w: 1 });
    const members = [...(await store.status()).members.values()] as dht.MemberStatus[];
    if (members.filter(({ tombstones }) => tombstones > 0).length !== 1) throw new Error('Too slow. Record again.');
  }
}
