/** Tests the names of actors whose node, or whose supervisor's node, has exited. */

import type { RefOf } from 'troupe';
import { describe, expect, it } from 'vitest';
import { until } from '../until.ts';
import { Late } from './fixtures/late.ts';
import { Boss, Namesake } from './fixtures/namesakes.ts';
import { running, settled } from './running.ts';

const PATIENT = { timeout: 60_000 };

describe('a name', () => {
  it('taken by another actor during a node restart stays with that actor, and only the old actor is given up', async () => {
    await using run = await running({ nodes: 2 });
    const { system } = run;
    const old = await system.spawn(Namesake, [], { node: 'n2', name: 'counter' });
    const bystander = await system.spawn(Namesake, [], { node: 'n1' });
    const isDown = run.event('node-down');
    const killing = system.kill('n2');
    await isDown;
    const next = await system.spawn(Namesake, [], { node: 'n1', name: 'counter' });
    await killing;
    await system.whenUp('n2');
    await until(() => run.log.some(({ text }) => text?.includes('another actor took its name') === true));
    expect(await settled(old.ask.where())).toBe('TROUPE_DEAD_REF');
    expect(await system.whereis('counter')).toBe(next);
    expect([await next.ask.where(), await bystander.ask.where()]).toEqual(['n1', 'n1']);
    await system.stop(next);
    expect(await system.whereis('counter')).toBeUndefined();
  });

  it('resolves to its actor during a node restart, unless the actor will not be restarted', async () => {
    await using run = await running({ nodes: 1 });
    const { system } = run;
    const kept = await system.spawn(Late, undefined, { name: 'kept' });
    await system.spawn(Late, undefined, { name: 'temporary', restart: 'temporary' });
    await system.kill('n1');
    expect(await system.whereis('kept')).toBe(kept);
    await system.whenUp('n1');
    // The module takes 200 ms to load.
    expect([await system.whereis('kept'), await system.whereis('temporary')]).toEqual([kept, undefined]);
    expect(await kept.ask.ownName(undefined, PATIENT)).toBe('n1/kept');
    await system.stop(kept);
    expect(await system.whereis('kept')).toBeUndefined();
  });

  it('also resolves during a node restart if the supervisor is on a worker', async () => {
    await using run = await running({ nodes: 2 });
    const { system } = run;
    const boss = await system.spawn(Boss, { node: 'n1', children: [] }, { node: 'n2' });
    await boss.ask.where(undefined, PATIENT);
    const child = await system.whereis('child');
    expect(child?.node).toBe('n1');
    await system.kill('n1');
    expect(await system.whereis('child')).toBe(child);
    await system.whenUp('n1');
    expect(await system.whereis('child')).toBe(child);
  });

  it('is freed when its actor is stopped while a restarted node is starting it', async () => {
    await using run = await running({ nodes: 1 });
    const { system } = run;
    const options = { name: 'late', node: 'n1' };
    const first = await system.spawn(Late, undefined, options);
    await system.kill('n1');
    await system.whenUp('n1');
    // The module takes 200 ms to load.
    await new Promise((resolve) => setTimeout(resolve, 50));
    await first[Symbol.asyncDispose]();
    const second = await system.spawn(Late, undefined, options);
    expect(await second.ask.ownName()).toContain('late');
  });

  it('is freed for the replacement when the node of its supervisor exits, even if a handler is still running', async () => {
    await using run = await running({ nodes: 2 });
    const { system } = run;
    const boss = await system.spawn(Boss, { node: 'n1', children: [['grandchild', 'n1']] }, { node: 'n2' });
    const found = async (name: string) => system.whereis<RefOf<typeof Namesake>>(name);
    await until(async () => (await found('grandchild')) !== undefined);
    const [child, grandchild] = [await found('child'), await found('grandchild')];
    const porter = await system.spawn(Namesake, [], { node: 'n1' });
    const lingering = settled(child?.ask.linger(undefined, PATIENT) as Promise<void>);
    await system.kill('n2');
    await system.whenUp('n2');
    expect(await boss.ask.where()).toBe('n2');
    await until(async () => {
      const next = await found('grandchild');
      return next !== undefined && next !== grandchild;
    });
    const next = await found('child');
    // When the old actors stop, the new ones keep their names.
    porter.tell.letGo();
    await lingering;
    await until(async () => (await settled(child?.ask.where() as Promise<unknown>)) === 'TROUPE_DEAD_REF');
    expect(await found('child')).toBe(next);
    expect(await next?.ask.where()).toBe('n1');
    expect(run.events.filter(({ type }) => type === 'failed')).toEqual([]);
  });

  it('is also freed for descendants on further nodes', async () => {
    await using run = await running({ nodes: 4 });
    const { system } = run;
    const down: [string, string][] = [
      ['grandchild', 'n3'],
      ['great-grandchild', 'n4'],
    ];
    await system.spawn(Boss, { node: 'n1', children: down }, { node: 'n2' });
    const found = async (name: string) => system.whereis<RefOf<typeof Namesake>>(name);
    await until(async () => (await found('great-grandchild')) !== undefined);
    const [child, grandchild] = [await found('child'), await found('grandchild')];
    // Wait until the child has finished starting, so that the next handler it begins is `linger`.
    await child?.ask.where();
    const porter = await system.spawn(Namesake, [], { node: 'n1' });
    let hasEnded = false;
    const lingering = settled(child?.ask.linger(undefined, PATIENT) as Promise<void>).then(() => {
      hasEnded = true;
    });
    await until(() => {
      const { begun = 0, ended = 0 } = system.counters().get('n1') ?? {};
      return begun > ended;
    });
    await system.kill('n2');
    await until(async () => {
      const next = await found('grandchild');
      return next !== undefined && next !== grandchild && (await found('great-grandchild')) !== undefined;
    });
    // The old actors still exist, because the first one's handler is still running.
    expect(hasEnded).toBe(false);
    const next = await Promise.all([found('child'), found('grandchild'), found('great-grandchild')]);
    porter.tell.letGo();
    await lingering;
    await until(async () => (await settled(grandchild?.ask.where() as Promise<unknown>)) === 'TROUPE_DEAD_REF');
    expect(await Promise.all([found('child'), found('grandchild'), found('great-grandchild')])).toEqual(next);
    expect(await Promise.all(next.map((actor) => actor?.ask.where()))).toEqual(['n1', 'n3', 'n4']);
    expect(run.events.filter(({ type }) => type === 'failed')).toEqual([]);
  });
});
