/** Tests `system.addNode` and `system.removeNode` on threads. */

import type { RefOf } from 'troupe';
import { describe, expect, it } from 'vitest';
import { until } from '../until.ts';
import { Holder, Ledger, Sink, Source } from './fixtures/scaling.ts';
import { running, settled } from './running.ts';

const PATIENT = { askTimeout: 60_000, drainTimeout: 60_000 };

describe('adding and removing nodes', () => {
  it('under load leaves every message handled or in the dead letters', async () => {
    await using run = await running({ nodes: 1, ...PATIENT });
    const { system } = run;
    const ledger = await system.spawn(Ledger, undefined, { node: 'main' });
    const total = (counter: 'deadLetters' | 'deadLostWithNode') =>
      [...system.counters().values()].reduce((sum, counters) => sum + counters[counter], 0);
    const steady = await system.spawn(Sink, ledger, { node: 'n1' });
    for (const name of ['a', 'b', 'a']) {
      await system.addNode(name);
      expect(system.nodes).toEqual(['main', 'n1', name]);
      const sink = await system.spawn(Sink, ledger, { node: name });
      const sources = await Promise.all(['main', 'n1'].map((node) => system.spawn(Source, { ledger, sink }, { node })));
      await system.spawn(Source, { ledger, sink: steady }, { node: name });
      const dead = total('deadLetters');
      await until(async () => (await sink.ask.handled()) > 5_000);
      await system.removeNode(name);
      await until(() => total('deadLetters') > dead);
      for (const source of sources) await system.stop(source);
      expect(system.nodes).toEqual(['main', 'n1']);
      await expect(sink.ask.where()).rejects.toMatchObject({ code: 'TROUPE_NODE_DOWN', data: { isGone: true } });
    }
    const { sent, handled } = await ledger.ask.totals();
    const accounted = async () => handled + (await steady.ask.handled()) + total('deadLetters');
    await until(async () => (await accounted()) >= sent);
    expect(await accounted()).toBe(sent);
    expect(total('deadLostWithNode')).toBe(0);
    expect(run.events.filter(({ type }) => type === 'node-down')).toMatchObject(
      ['a', 'b', 'a'].map((node) => ({ node, lost: 0, restarts: false })),
    );
    expect(run.log.filter(({ level }) => level === 'error')).toEqual([]);
  });

  it('gives a node that other workers reach, that restarts, and that clocks, traces and snapshots cover', async () => {
    await using run = await running({ nodes: 1, clock: 'lamport', trace: true, ...PATIENT });
    const { system } = run;
    await system.snapshot();
    await system.addNode('extra', { redeliver: 'unbegun' });
    const old = await system.spawn(Sink, undefined, { node: 'n1' });
    const sink = await system.spawn(Sink, undefined, { node: 'extra' });
    await system.spawn(Holder, sink, { node: 'n1', name: 'holder' });
    expect(await old.ask.relay(sink)).toBe('extra');
    expect(await sink.ask.stamp()).toMatchObject({ node: 'extra' });
    expect(system.trace().events.some(({ node }) => node === 'extra')).toBe(true);
    const snapshot = await system.snapshot();
    await system.kill('extra');
    await system.whenUp('extra');
    expect(await sink.ask.where()).toBe('extra');
    await system.removeNode('extra');
    expect((await system.snapshot()).nodes.map(({ name }) => name).sort()).toEqual(['main', 'n1']);
    await using restored = await running({ nodes: ['extra', 'n1'], restore: snapshot, ...PATIENT });
    expect(await (await restored.system.whereis<RefOf<typeof Holder>>('holder'))?.ask.where()).toBe('extra');
  });

  it('removes a node whose actor never finishes, after the timeout', async () => {
    await using run = await running({ nodes: 1, ...PATIENT });
    const { system } = run;
    const sink = await system.spawn(Sink, undefined);
    const hung = settled(sink.ask.hang());
    await system.removeNode('n1', { timeout: 20 });
    expect(await hung).toMatch(/^TROUPE_(ASK_LOST|NODE_DOWN)$/);
    expect((await system.spawn(Sink, undefined)).node).toBe('main');
    await system.removeNode('n1');
  });

  it('rejects bad input and changes nothing', async () => {
    await using run = await running({ nodes: 1, clock: 'vector' });
    const { system } = run;
    for (const change of [
      system.addNode('n1'),
      system.addNode('main'),
      system.addNode('a/b'),
      system.addNode('a', { restarts: -1 }),
      system.addNode('not-in-the-vector'),
      system.removeNode('main'),
      system.removeNode('n1', { timeout: -1 }),
    ].map(settled))
      expect(await change).toBe('TROUPE_OPTION_INVALID');
    expect(await settled(system.removeNode('n9'))).toBe('TROUPE_NODE_UNKNOWN');
    expect(system.nodes).toEqual(['main', 'n1']);
    await using inline = await running({});
    expect(await settled(inline.system.addNode('a'))).toBe('TROUPE_OPTION_INVALID');
  });

  it('reports a node that cannot start, and lets its name be used again', async () => {
    await using run = await running({ nodes: 1, ...PATIENT });
    const { system } = run;
    const starved = { resourceLimits: { stackSizeMb: 2 ** 20 } };
    expect(await settled(system.addNode('a', starved))).toBe('TROUPE_NODE_START');
    expect(system.nodes).toEqual(['main', 'n1']);
    await system.addNode('a');
    expect(await (await system.spawn(Sink, undefined, { node: 'a' })).ask.where()).toBe('a');
  });
});
