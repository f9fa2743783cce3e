/** A program that names Raft's read levels runs on Paxos too. */
import { createSystem } from 'troupe';
import * as paxos from 'troupe/paxos';
import { keyValue } from 'troupe/raft';
import { expect, it } from 'vitest';

const Store = paxos.definePaxos(import.meta, 'Store', keyValue());

it("paxos answers a read at each of Raft's levels, and rejects other levels", async () => {
  await using system = await createSystem({ nodes: 'inline' });
  const nodes = { a: 'main', b: 'main', c: 'main' };
  await using handle = await paxos.start(system, { machine: Store, nodes, storage: 'memory' });
  const query = { kind: 'get', key: 'level' } as const;
  for (const consistency of ['linearizable', 'read-index', 'lease'] as const) {
    await handle.propose({ kind: 'put', key: 'level', value: consistency });
    expect(await handle.read(query, { consistency })).toEqual(await handle.read(query));
  }
  await expect(handle.read(query, { consistency: 'strong' as never })).rejects.toMatchObject({
    code: 'TROUPE_OPTION_INVALID',
  });
});
