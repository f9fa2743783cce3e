/** A large `replicated` table on PBFT or on Raft, with one thread per member. The handle is in the main thread. */
import { createSystem } from 'troupe';
import { generateKeys } from 'troupe/pbft';
import type { Bench } from '../harness/outcome.ts';
import { largeTableBench, TABLE_ROWS } from '../workloads/large-table.ts';
import { scratch } from '../workloads/storage.ts';
import { PbftTable, RaftTable } from './troupe.large-table.machines.ts';

const ROWS_PER_CALL = 5_000;
const PATIENT = { timeout: 60_000 };

export async function largeTable(engine: 'pbft' | 'raft'): Promise<Bench> {
  const system = await createSystem({ nodes: engine === 'pbft' ? 4 : 3, logLevel: 'error' });
  const nodes = system.nodes.slice(1);
  const { folder: directory, remove } = scratch();
  const options = { nodes, storage: { directory, create: true } };
  const { ask } = await (engine === 'pbft'
    ? PbftTable.start(system, { ...options, keys: generateKeys({ nodes }) })
    : RaftTable.start(system, options));
  for (let rows = 0; rows < TABLE_ROWS; rows += ROWS_PER_CALL) await ask.load(ROWS_PER_CALL, PATIENT);
  return largeTableBench(
    () => ask.visit(undefined, PATIENT),
    () => system[Symbol.asyncDispose]().then(remove),
  );
}
