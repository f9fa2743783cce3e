/** The workload `entity-fail-over`: three processes host entities, and one of them is killed. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { defineEntity } from 'troupe/entity';
import { startNats } from 'troupe/nats/testing';
import type { Bench } from '../harness/outcome.ts';
import { started } from '../peers/nats/processes.ts';
import { EVICT_AFTER_MILLISECONDS } from '../workloads/cluster.ts';
import { scratch } from '../workloads/storage.ts';

export const HOSTS = ['a', 'b', 'c'];
const SERVER = new URL('./troupe.cluster.fail-over.server.ts', import.meta.url);

export const Visits = defineEntity(import.meta, 'Visits', {
  init: () => ({ count: 0 }),
  on: { add: (state) => ++state.count },
});

/** `shards` is answered with the process's number of shards, and `add` with the new counts of all entities. */
export type Question = 'shards' | 'add';

async function ask<Answer>(child: ChildProcess, question: Question): Promise<Answer> {
  child.send(question);
  return (await once(child, 'message'))[0];
}

export async function entityFailOver(): Promise<Bench> {
  const { folder, remove } = scratch();
  const broker = await startNats();
  const start = (name: string): ChildProcess => fork(SERVER, [broker.urls[0] as string, name, folder]);
  const children = HOSTS.map(start);
  await Promise.all(children.map(started));
  let kills = 0;
  return {
    async run(count) {
      // Each process owns about a third of the 256 shards once they have moved.
      for (const child of children) while ((await ask<number>(child, 'shards')) < 64) await sleep(50);
      // The random part varies the time between the last heartbeat and the kill.
      await sleep(1_000 + Math.random() * 1_000);
      const index = kills++ % HOSTS.length;
      const [victim, caller] = [children[index], children.at(index - 1)] as [ChildProcess, ChildProcess];
      const before = await ask<number[]>(caller, 'add');
      const killedAt = performance.now();
      victim.kill('SIGKILL');
      await once(victim, 'exit');
      const after = await ask<number[]>(caller, 'add');
      const milliseconds = performance.now() - killedAt;
      await started((children[index] = start(HOSTS[index] as string)));
      const isIntact = after.every((value, key) => value === (before[key] as number) + 1);
      const figures = { 'entity-fail-over': milliseconds / EVICT_AFTER_MILLISECONDS };
      return { sent: count, handled: isIntact ? count : 0, milliseconds, figures };
    },
    async close() {
      await Promise.all(children.map((child) => child.kill('SIGKILL') && once(child, 'exit')));
      await broker[Symbol.asyncDispose]();
      remove();
    },
  };
}
