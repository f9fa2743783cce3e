import { defineEntityIn, EntityServiceHandle, startNamespace } from '@troupe/entity/extension';
import { createSystem, type System } from 'troupe';
import { defineEntity, start } from 'troupe/entity';
import { expect, it } from 'vitest';

const Counter = defineEntityIn('queue', import.meta, 'Same', {
  init: () => ({ count: 0 }),
  on: { add: (state) => void state.count++, count: (state) => state.count },
});
const Sender = defineEntity(import.meta, 'Same', {
  init: () => ({ count: 0 }),
  on: {
    send(state, to: string, ctx): void {
      state.count++;
      ctx.tell(Counter, to).add();
    },
  },
});

class Handle extends EntityServiceHandle {
  async list(): Promise<unknown[]> {
    const states = [];
    for await (const state of this.states(Counter.name, {})) states.push(state);
    return states;
  }
}

const startCounters = (system: System) =>
  startNamespace(system, 'queue', { entities: [Counter], storage: 'memory' }, (each) => new Handle(each, 'queue'));

it('delivers tells between namespaces that start and stop independently', async () => {
  await using system = await createSystem({ nodes: 'inline', logLevel: 'error' });
  const first = await start(system, { entities: [Sender], storage: 'memory' });
  await system.entity(Sender, 'a').ask.send('x');
  await expect(system.entity(Counter, 'x').ask.count()).rejects.toThrow('Call queue.start');
  await using counters = await startCounters(system);
  await expect.poll(() => counters.list(), { timeout: 20_000 }).toEqual([['x', { count: 1 }]]);

  await first.close();
  expect(await system.entity(Counter, 'x').ask.count()).toBe(1);
  await start(system, { entities: [Sender], storage: 'memory' });
  await system.entity(Sender, 'a').ask.send('x');
  await expect.poll(() => counters.list(), { timeout: 20_000 }).toEqual([['x', { count: 2 }]]);
  await expect(startCounters(system)).rejects.toMatchObject({ kind: 'invalid' });
});
