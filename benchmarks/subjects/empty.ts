/** The baseline of the suite `idle`. */
import { createSystem } from 'troupe';
import type { Bench } from '../harness/outcome.ts';
import { IDLE_NODES, idleBench } from '../workloads/idle.ts';
import { installedRuntime } from './installed-runtime.ts';
import type { Subject } from './subject.ts';

export const subjects: readonly Subject[] = [
  {
    name: 'empty',
    kind: 'peer',
    preload: installedRuntime,
    note: 'the same nodes with no service, where only the watchdog runs',
    suites: { idle: { dht: () => empty('dht'), lock: () => empty('lock') } },
  },
];

async function empty(name: string): Promise<Bench> {
  const system = await createSystem({ nodes: IDLE_NODES, logLevel: 'error' });
  const countRunning = async () => IDLE_NODES.filter((node) => system.nodes.includes(node)).length;
  return idleBench(name, countRunning, () => system[Symbol.asyncDispose]());
}
