import { describe, expect, it } from 'vitest';
import { nodeId, ticks } from '../brand.ts';
import type { Core } from '../core.ts';
import type { RequestId } from '../event.ts';
import { clonePlain, fingerprint } from '../plain-data.ts';
import type { Shape } from '../shape.ts';
import { type Chatter, chatter } from './chatter.ts';
import { type NetworkFaults, TestNetwork } from './network.ts';

const core = chatter('c');
const [first, second] = [nodeId('n1'), nodeId('n2')];

function network(seed: number, faults: Partial<NetworkFaults> = {}) {
  return new TestNetwork(core, {
    seed,
    nodes: 2,
    options: (self, nodes) => ({ self, nodes }),
    machine: () => () => 1,
    faults,
  });
}

const heard = (net: TestNetwork<Chatter>, id: string) =>
  net.log.flatMap((entry) =>
    entry.kind === 'indication' && entry.node === id && entry.indication.kind === 'heard'
      ? [entry.indication.word]
      : [],
  );

describe('the test network', () => {
  it('gives the same run for the same seed, and a different run for another', () => {
    const trace = (seed: number) => {
      const net = network(seed, { delayMax: 9, lossPerMille: 200, duplicatePerMille: 200, persistDelayMax: 5 });
      for (let i = 0; i < 20; i++)
        net.after(i, () => net.request(net.ids[i % 2] ?? first, { kind: 'chat', word: `${i}` }));
      net.run(100);
      return fingerprint(net.log);
    };
    expect(trace(3)).toBe(trace(3));
    expect(trace(3)).not.toBe(trace(4));
  });

  it('loses, duplicates and reorders messages only when configured to', () => {
    const words = (faults: Partial<NetworkFaults>) => {
      const net = network(1, faults);
      for (let i = 0; i < 50; i++) net.after(4 * i, () => net.request(first, { kind: 'chat', word: `${i}` }));
      net.run(400);
      return heard(net, second).map((word) => Number(word.slice(2)));
    };
    const sorted = (list: number[]) => [...list].sort((a, b) => a - b);
    const calm = words({});
    expect(calm).toEqual(Array.from({ length: 50 }, (_, i) => i));
    expect(words({ lossPerMille: 300 }).length).toBeLessThan(50);
    expect(words({ duplicatePerMille: 300 }).length).toBeGreaterThan(50);
    const late = words({ delayMax: 20 });
    expect(late).not.toEqual(sorted(late));
    expect(sorted(late)).toEqual(calm);
  });

  it('never loses what a node sends to itself', () => {
    const net = network(1, { lossPerMille: 1000 });
    net.connected = () => false;
    net.request(first, { kind: 'chat', word: 'w' });
    net.run(20);
    expect([heard(net, first), heard(net, second)]).toEqual([['c:w'], []]);
  });

  it('keeps every acknowledged record over a crash, and a prefix of the others', () => {
    const remembered = new Set<number>();
    for (let seed = 0; seed < 40; seed++) {
      const net = network(seed, { persistDelayMax: 6 });
      for (let i = 0; i < 5; i++) net.request(first, { kind: 'chat', word: `${i}` });
      net.run(6);
      const kept = net.log.filter((entry) => entry.kind === 'indication' && entry.indication.kind === 'kept').length;
      net.crash(first);
      net.run(30);
      net.restart(first);
      const { words } = net.state(first);
      expect(words).toEqual(['c:0', 'c:1', 'c:2', 'c:3', 'c:4'].slice(0, words.length));
      expect(words.length).toBeGreaterThanOrEqual(kept);
      remembered.add(words.length - kept);
    }
    expect(remembered.size).toBeGreaterThan(1);
  });

  it('drops the requests, timers and acknowledgements of a crashed incarnation', () => {
    const net = network(2);
    net.request(first, { kind: 'chat', word: 'w' });
    net.crash(first);
    expect(net.request(first, { kind: 'chat', word: 'refused' })).toBeUndefined();
    net.restart(first);
    const before = net.log.length;
    net.run(50);
    const late = net.log
      .slice(before)
      .filter((entry) => entry.node === first && entry.kind === 'indication')
      .map((entry) => entry.kind === 'indication' && entry.indication.kind);
    // Messages in flight to the node still arrive, because links are unaware of incarnations.
    expect(late.filter((kind) => kind !== 'heard')).toEqual([]);
    expect([net.isUp(first), net.isCorrect(first), net.isCorrect(second)]).toEqual([true, false, true]);
  });

  it('avoids request ids that restored state still has to answer', () => {
    type Owing = Shape<{
      Options: { readonly owed: Map<RequestId, string> };
      State: { owed: Map<RequestId, string> };
      Request: string;
      Reply: string;
      Timer: 'pay';
    }>;
    const owing: Core<Owing> = {
      name: 'owing',
      init: ({ owed }) => ({ owed: new Map(owed) }),
      step: ({ owed }, event, out) => {
        if (event.kind === 'start') out.setTimer('pay', ticks(10));
        if (event.kind === 'request' && event.id !== null) owed.set(event.id, event.request);
        if (event.kind === 'timeout') for (const [id, text] of owed) out.reply(id, text);
      },
    };
    const asked = (text: string, owed: Map<RequestId, string>) => {
      const net = new TestNetwork(owing, { seed: 1, nodes: 1, options: () => ({ owed }) });
      const ids = [net.request(first, text), net.request(first, text)];
      const before = clonePlain(net.state(first).owed);
      net.run(10);
      const answers = net.log.flatMap((entry) =>
        entry.kind === 'reply' && ids.includes(entry.id as number) ? [entry.reply] : [],
      );
      return { ids, before, answers };
    };
    const once = asked('old', new Map());
    expect(once).toMatchObject({ ids: [0, 1], answers: ['old', 'old'] });
    expect(asked('new', once.before)).toMatchObject({ ids: [2, 3], answers: ['new', 'new'] });
  });

  it('throws when a zero-delay timer keeps time from advancing', () => {
    const restless: Core<Shape<{ State: object; Timer: 't' }>> = {
      name: 'restless',
      init: () => ({}),
      step: (_state, _event, out) => out.setTimer('t', ticks(0)),
    };
    const net = new TestNetwork(restless, { seed: 0, nodes: 1, options: () => ({}) });
    expect(() => net.run(1)).toThrow(/zero-delay timer set in a loop/);
  });
});
