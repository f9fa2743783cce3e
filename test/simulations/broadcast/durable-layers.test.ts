import { durableCausal, durableFifo, durableLeadership, durableTotalOrder } from '@troupe/broadcast';
import { type AnyShape, type Core, EffectRecorder, type NodeId, nodeId, ticks } from '@troupe/protocol';
import { checkCore, TestNetwork } from '@troupe/protocol/testing';
import { describe, expect, it } from 'vitest';
import { ledgerOn } from './ledger.ts';

const nodes = ['n1', 'n2', 'n3'].map(nodeId);
const [n1, n2, n3] = nodes as [NodeId, NodeId, NodeId];
const broadcasts = [durableFifo(), durableCausal(), durableTotalOrder()] as Core<AnyShape>[];

const networkOf = (core: object, more = {}, record = false) =>
  new TestNetwork(core as Core<AnyShape>, { seed: 1, nodes: 3, options: (self) => ({ self, nodes, ...more }), record });
const replies = ({ log }: TestNetwork<AnyShape>) =>
  log.flatMap((each) => (each.kind === 'reply' ? [each.reply.reason ?? each.reply.kind] : []));
const indications = ({ log }: TestNetwork<AnyShape>, node: NodeId) =>
  log.flatMap((each) => (each.kind === 'indication' && each.node === node ? [each.indication] : []));

describe.each(broadcasts)('$name', (core) => {
  it('is pure, also across a restart', () => {
    const stacked = ledgerOn(core) as Core<AnyShape>;
    const network = networkOf(stacked, { logEntriesMax: 8 }, true);
    for (const [post, node] of nodes.entries()) network.request(node, post);
    network.run(400);
    network.crash(n2);
    network.restart(n2);
    network.run(400);
    expect(indications(network, n2).at(-1).posts.toSorted()).toEqual([0, 1, 2]);
    checkCore(stacked, network.runs);
  });

  it('delivers without waiting for a timer', () => {
    const network = networkOf(core);
    network.run(1_000);
    for (const [count, sender] of nodes.entries()) {
      network.request(sender, { kind: 'broadcast', message: count });
      network.run(7);
      for (const node of nodes) expect(indications(network, node)).toHaveLength(count + 1);
    }
  });

  it('sends several pages to a member that was down', () => {
    const network = networkOf(core);
    network.crash(n3);
    const messages = Array.from({ length: 6 }, (_, at) => `${at}`.repeat(150_000));
    for (const message of messages) network.request(n1, { kind: 'broadcast', message });
    network.run(1_000);
    network.restart(n3);
    network.run(1_000);
    expect(indications(network, n3).map(({ message }) => messages.indexOf(message))).toEqual([0, 1, 2, 3, 4, 5]);
  });

  it('rejects broadcasts above the limit in bytes, until a checkpoint', () => {
    const network = networkOf(core, { logBytesMax: 100 });
    const broadcast = { kind: 'broadcast', message: 'x'.repeat(100) };
    for (const request of [broadcast, broadcast, { kind: 'checkpoint', index: 1, state: 1 }, broadcast]) {
      network.request(n1, request);
      network.run(1_000);
    }
    expect(replies(network)).toEqual(['accepted', 'log-full', 'accepted', 'accepted']);
    expect(indications(network, n1)).toMatchObject([{ index: 1, isCheckpointDue: true }, { index: 2 }]);
  });

  it.each([
    ['null', null],
    ['a function', { kind: 'broadcast', message: () => {} }],
    ['a large message', { kind: 'broadcast', message: new Uint8Array(4 << 20) }],
    ['a checkpoint of future deliveries', { kind: 'checkpoint', index: 1, state: 0 }],
  ])('indicates the rejection of %s if no reply is wanted', (_, request) => {
    expect(effectsOf(core, { kind: 'request', id: null, request }).slice(-1)).toMatchObject([
      { kind: 'indicate', indication: { kind: 'rejected', reason: 'invalid' } },
    ]);
  });
});

describe.each([...broadcasts, durableLeadership() as Core<AnyShape>])('$name', (core) => {
  it('ignores malformed messages', () => {
    const data = Uint8Array.of(255);
    for (const message of [
      null,
      { kind: 'echo', probe: 0, received: [], stored: [] },
      {
        kind: 'entries',
        stable: [0, 0, 0],
        entries: [{ origin: n2, sequence: 0, after: [], nonce: 0, previousNonce: 0, data }],
      },
      { kind: 'submit', origin: n2, incarnation: 1, nonce: 0, sequence: 0, messages: [data] },
    ])
      expect(effectsOf(core, { kind: 'message', from: n2, message })).toMatchObject([{ kind: 'ignore' }]);
  });

  it('rejects invalid options and a later format', () => {
    expect(() => core.init({ self: n1, nodes, logEntriesMax: 0, periodTicks: 0 }, undefined)).toThrow(
      'positive integer',
    );
    expect(() => core.init({ self: n1, nodes }, { format: 2 })).toThrow('has format 2');
  });
});

describe('a member on an old copy of its disk', () => {
  /** Copies the disk of n3, and broadcasts in each of its later incarnations. Its next start is from the copy. */
  function rolledBack(core: Core<AnyShape>, sender: NodeId, incarnations = 1, options = {}) {
    let copy: unknown;
    let starts = 0;
    const init: typeof core.init = (options, durable) => {
      if (options.self !== n3) return core.init(options, durable);
      if (++starts === 2) copy = structuredClone(durable);
      return core.init(options, starts === incarnations + 2 ? copy : durable);
    };
    const network = networkOf({ ...core, init }, options);
    for (let message = 0; message <= incarnations; message++) {
      network.restart(n3);
      network.request(sender, { kind: 'broadcast', message });
      network.run(1_000);
      network.crash(n3);
    }
    network.log.length = 0;
    return network;
  }
  const [fifo, , total] = broadcasts as [Core<AnyShape>, unknown, Core<AnyShape>];
  const request = { kind: 'broadcast', message: 'new' };

  it.each([n1, n3])('fails before it accepts a broadcast, if it lacks a message of %s', (sender) => {
    const network = rolledBack(fifo, sender);
    network.restart(n3);
    network.request(n3, request);
    expect(() => network.run(1_000)).toThrow('old copy');
    expect(replies(network)).toEqual([]);
  });

  it('accepts no broadcast while it is cut off', () => {
    const network = rolledBack(fifo, n3);
    network.connected = () => false;
    network.restart(n3);
    network.request(n3, request);
    network.run(5_000);
    network.connected = () => true;
    expect(() => network.run(1_000)).toThrow('old copy');
    expect(replies(network)).toEqual([]);
  });

  it.each([1, 3])('with a restartQuorum of 1, fails at the end of a partition with %i broadcasts', (count) => {
    const network = rolledBack(fifo, n3, 1, { restartQuorum: 1 });
    network.connected = () => false;
    network.restart(n3);
    for (let sent = 0; sent < count; sent++) network.request(n3, request);
    network.run(1_000);
    expect(replies(network)).toHaveLength(count);
    network.connected = () => true;
    expect(() => network.run(1_000)).toThrow('old copy');
  });

  it.each([
    [1, false],
    [3, false],
    [1, true],
  ])('catches up in total order (%i incarnations lost, all restart: %s)', (incarnations, all) => {
    const network = rolledBack(total, n3, incarnations);
    if (all) for (const node of nodes) network.crash(node);
    for (const node of nodes) network.restart(node);
    network.request(n3, request);
    network.run(3_000);
    expect(replies(network)).toEqual(['accepted']);
    for (const node of nodes)
      expect(indications(network, node).at(-1)).toMatchObject({ message: 'new', index: incarnations + 2 });
  });
});

describe.each(broadcasts)('a rebuilt member of $name', (core) => {
  it.each([n1, n2])('has a message that only %s still has, and broadcasts while that member is down', (holder) => {
    const other = holder === n1 ? n2 : n1;
    const disks = new Map<NodeId, unknown>();
    const init: typeof core.init = (options, durable) => {
      if (options.self === n3) return core.init(options, durable && core.rebuild?.(options, [...disks.values()]));
      disks.set(options.self, structuredClone(durable));
      return core.init(options, durable);
    };
    const network = networkOf({ ...core, init });
    const broadcast = (message: number): void => {
      network.request(n3, { kind: 'broadcast', message });
      network.run(2_000);
    };
    broadcast(0);
    network.crash(other);
    broadcast(1);
    for (const node of [holder, n3]) network.crash(node);
    network.log.length = 0;
    for (const node of nodes) network.restart(node);
    network.crash(holder);
    broadcast(2);
    expect(replies(network)).toEqual(['accepted']);
    for (const node of [other, n3]) expect(indications(network, node).map(({ message }) => message)).toEqual([0, 1, 2]);
  });
});

function effectsOf(core: Core<AnyShape>, event: object): unknown[] {
  const out = new EffectRecorder<AnyShape>();
  core.step(core.init({ self: n1, nodes }, undefined), { now: ticks(0), ...event } as never, out);
  return out.take();
}
