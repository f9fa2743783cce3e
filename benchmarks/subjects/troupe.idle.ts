/** Services and nodes with default settings that have served one request. */
import { memberName } from '@troupe/actors';
import { nodeId } from '@troupe/protocol';
import { createSystem } from 'troupe';
import * as dht from 'troupe/dht';
import * as lock from 'troupe/lock';
import type { Bench } from '../harness/outcome.ts';
import { IDLE_NODES, idleBench } from '../workloads/idle.ts';
import type { Prepare } from './subject.ts';
import { Echo } from './troupe.actors.ts';

export const idle: Readonly<Record<string, Prepare>> = {
  async dht() {
    const system = await createSystem({ nodes: IDLE_NODES, logLevel: 'error' });
    const store = await dht.start(system, { nodes: IDLE_NODES });
    await store.put('key', 'value');
    // A request such as `status` would end the idle period.
    const countRunning = async () => {
      const members = await Promise.all(IDLE_NODES.map((id) => system.whereis(memberName(store.name, nodeId(id)))));
      return members.filter((member) => member !== undefined).length;
    };
    return idleBench('dht', countRunning, () => system[Symbol.asyncDispose]());
  },
  async lock() {
    const system = await createSystem({ nodes: IDLE_NODES, logLevel: 'error' });
    const locks = await lock.start(system, { nodes: IDLE_NODES });
    await (await locks.lock('key'))[Symbol.asyncDispose]();
    const countRunning = async () => countAnswers(await locks.status());
    return idleBench('lock', countRunning, () => system[Symbol.asyncDispose]());
  },
  'nodes-32': () => idleNodes(32),
};

export async function idleNodes(nodes: number): Promise<Bench> {
  const system = await createSystem({ nodes, askTimeout: 60_000, logLevel: 'error' });
  const running = new Set<string>();
  system.onEvent((event) => event.type === 'node-down' && running.delete(event.node));
  for (const node of system.nodes.slice(1)) {
    const echo = await system.spawn(Echo, undefined, { node });
    if ((await echo.ask.number(1)) === 1) running.add(node);
  }
  return idleBench(
    'nodes-32',
    async () => running.size,
    () => system[Symbol.asyncDispose](),
    nodes,
  );
}

function countAnswers(statuses: ReadonlyMap<string, unknown>): number {
  return [...statuses.values()].filter((status) => !(status instanceof Error)).length;
}
