/** A key-value store on Paxos or PBFT, with one thread per member and one for the member that comes and goes. */
import { createSystem } from 'troupe';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import type { Bench } from '../harness/outcome.ts';
import { memberChangeBench, STATE_VALUES, VALUE_BYTES } from '../workloads/member-change.ts';
import { scratch } from '../workloads/storage.ts';
import { PaxosValues, PbftValues } from './troupe.member-change.machines.ts';

const PATIENT = { timeout: 60_000 };

export async function memberChange(engine: 'paxos' | 'pbft'): Promise<Bench> {
  const system = await createSystem({ nodes: engine === 'pbft' ? 5 : 4, logLevel: 'fatal' });
  const [spare = '', ...nodes] = system.nodes.slice(1);
  const { folder: directory, remove } = scratch();
  const options = { nodes, storage: { directory, create: true } };
  const onPbft =
    engine === 'pbft' &&
    (await pbft.start(system, { ...options, machine: PbftValues, keys: pbft.generateKeys({ nodes }) }));
  const handle = onPbft || (await paxos.start(system, { ...options, machine: PaxosValues }));
  const put = async (key: string, value: unknown): Promise<number> =>
    ((await handle.propose({ kind: 'put', key, value }, PATIENT)) as { readonly revision: number }).revision;
  await Promise.all(Array.from({ length: STATE_VALUES }, (_, at) => put(`${at}`, `${at}`.padEnd(VALUE_BYTES, 'x'))));

  function nextCheckpoint(group: Exclude<typeof onPbft, false>): Promise<void> {
    return new Promise((resolve) => {
      const sequences = new Set<number>();
      // The first one may have begun before the sample.
      const stop = group.watch(({ indication }) => {
        if (indication.kind !== 'checkpoint-stable' || sequences.add(indication.sequence).size < 2) return;
        stop();
        resolve();
      });
    });
  }

  async function elect(): Promise<void> {
    await system.kill(handle.leader as string);
    await handle.read({ kind: 'get', key: '0' }, PATIENT);
  }

  return memberChangeBench({
    write: () => put('counter', 0),
    change: () => handle.addMember(spare).then(() => handle.removeMember(spare)),
    pause: () => (onPbft ? nextCheckpoint(onPbft) : elect()),
    close: () => system[Symbol.asyncDispose]().then(remove),
  });
}
