/** Services with default settings that have served one request. */
import { createSystem } from 'troupe';
import * as dht from 'troupe/dht';
import * as lock from 'troupe/lock';
import { IDLE_NODES, idleBench } from '../workloads/idle.ts';
import type { Prepare } from './subject.ts';

export const idle: Readonly<Record<string, Prepare>> = {
  async dht() {
    const system = await createSystem({ nodes: IDLE_NODES, logLevel: 'error' });
    const store = await dht.start(system, { nodes: IDLE_NODES });
    await store.put('key', 'value');
    const countRunning = async () => countAnswers((await store.status()).members);
    return idleBench('dht', countRunning, () => system[Symbol.asyncDispose]());
  },
  async lock() {
    const system = await createSystem({ nodes: IDLE_NODES, logLevel: 'error' });
    const locks = await lock.start(system, { nodes: IDLE_NODES });
    await (await locks.lock('key'))[Symbol.asyncDispose]();
    const countRunning = async () => countAnswers(await locks.status());
    return idleBench('lock', countRunning, () => system[Symbol.asyncDispose]());
  },
};

function countAnswers(statuses: ReadonlyMap<string, unknown>): number {
  return [...statuses.values()].filter((status) => !(status instanceof Error)).length;
}
