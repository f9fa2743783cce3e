/** One test per claim of Castro and Liskov's paper, by section. */
import type { Ticks } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import { Cluster, GROUP, nameOf, PERIOD, requestFrame, sealed } from './cluster.fixture.ts';
import { seal } from './frames.ts';
import { NULL_DIGEST } from './messages.ts';
import { pbftSettings } from './options.ts';
import { SESSION_VERSION } from './sessions.ts';
import { decodeNumber, encodeNumber, standInCryptography } from './testing/index.ts';

/** A group in which no frame arrives unless the test injects it. */
function isolated(options: ConstructorParameters<typeof Cluster>[0] = {}): Cluster {
  const cluster = new Cluster(options);
  cluster.delivers = () => false;
  return cluster;
}

describe('§3 service properties', () => {
  it('any two quorums share a correct replica, and the correct replicas form a quorum', () => {
    for (let size = 4; size <= 40; size++) {
      for (let faults = 1; 3 * faults < size; faults++) {
        const nodes = Array.from({ length: size }, (_, i) => nameOf(i));
        const { quorum } = pbftSettings({ group: GROUP, self: nameOf(0), nodes, clients: [], faults });
        expect([2 * quorum - size > faults, quorum <= size - faults]).toEqual([true, true]);
      }
    }
  });

  it.each([
    [4, 1],
    [6, 1],
    [7, 2],
    [13, 4],
  ])('%i replicas make progress without %i of them, but not without one more', (size, faults) => {
    const cluster = new Cluster({ size, authentication: 'mac' });
    const { quorum } = cluster.state(0).settings;
    const { write } = cluster.client();
    for (const node of cluster.nodes.slice(-faults)) node.isUp = false;
    expect(write(7)).toEqual([1]);
    for (const node of cluster.nodes.slice(quorum - 1)) node.isUp = false;
    const results = write(8);
    cluster.tick(10);
    expect(results).toEqual([]);
  });
});

describe('§4.1 the client', () => {
  it('waits for f+1 matching replies from different replicas', () => {
    const cluster = new Cluster();
    const { client, write } = cluster.client();
    write(1);
    cluster.reaches = (position) => position === 0;
    const results = write(2);
    const request = [...(cluster.state(0).sessions.get('alice')?.sessions.values() ?? [])][0]?.replies.at(-1)
      ?.digest as string;
    const reply = (from: number, count: number, keys = from) =>
      client.receive(
        cluster.now,
        seal(
          standInCryptography(nameOf(keys)),
          GROUP,
          nameOf(from),
          { kind: 'reply', request, nextEpoch: 0, result: encodeNumber(count) },
          'alice',
        ),
      );
    reply(0, 2);
    reply(1, 99);
    reply(2, 2, 1);
    expect([results, client.rejected]).toEqual([[], 1]);
    reply(3, 2);
    expect(results).toEqual([2]);
  });

  it('gets a retransmitted request answered from the reply cache (pbft-7)', () => {
    const cluster = new Cluster();
    const first = cluster.submit(requestFrame());
    expect(first.map(({ kind }) => kind)).toEqual(['reply', 'reply', 'reply', 'reply']);
    expect(cluster.submit(requestFrame())).toEqual(first);
    expect(cluster.each('lastExecuted')).toEqual([1, 1, 1, 1]);
  });

  it('has its request relayed when only a backup receives it', () => {
    const cluster = new Cluster();
    cluster.submit(requestFrame(), [2]);
    cluster.tick(2);
    expect([cluster.each('index'), cluster.each('view')]).toEqual([
      [1, 1, 1, 1],
      [0, 0, 0, 0],
    ]);
  });

  it('starts no view change by retransmitting an executed request', () => {
    const cluster = new Cluster();
    for (let round = 0; round < 30; round++) {
      cluster.submit(requestFrame());
      cluster.tick();
    }
    expect(cluster.nodes.map((_, i) => cluster.state(i).durable.wantedView)).toEqual([0, 0, 0, 0]);
    expect(cluster.each('pendingRequests')).toEqual([0, 0, 0, 0]);
  });
});

describe('§4.2 normal-case operation', () => {
  it('prepares with the pre-prepare and 2f prepares from different backups (pbft-6)', () => {
    const cluster = isolated();
    const { digest, frame } = cluster.prePrepare(1, [requestFrame()]);
    cluster.inject(0, 1, frame);
    cluster.inject(0, 1, { kind: 'prepare', view: 0, sequence: 1, digest });
    expect(cluster.sentOf('commit')).toEqual([]);
    cluster.inject(2, 1, { kind: 'prepare', view: 0, sequence: 1, digest });
    expect(cluster.sentOf('commit')).toHaveLength(3);
  });

  it('counts a vote only for its own view, sequence number and digest, and only once (pbft-12)', () => {
    const cluster = isolated({ size: 7 });
    const { digest, frame } = cluster.prePrepare(1, [requestFrame()]);
    const commit = (from: number, fields = {}) =>
      cluster.inject(from, 1, { kind: 'commit', view: 0, sequence: 1, digest, ...fields });
    cluster.inject(0, 1, frame);
    for (const from of [0, 2, 3, 4, 4]) commit(from);
    commit(5, { view: 1 });
    commit(6, { sequence: 2 });
    expect(cluster.state(1).lastExecuted).toBe(0);
    commit(6);
    expect(cluster.state(1).lastExecuted).toBe(1);
  });

  it('accepts a pre-prepare only from the primary of the current view, between the watermarks', () => {
    const cluster = isolated();
    cluster.inject(2, 1, cluster.prePrepare(1, [requestFrame()], 0, 2).frame);
    cluster.inject(2, 1, { kind: 'pre-prepare', view: 0, sequence: 1, digest: 'x' });
    cluster.inject(0, 1, cluster.prePrepare(17, [requestFrame()]).frame);
    expect(cluster.each('dropped')[1]).toEqual({
      'pre-prepare for another view': 1,
      'pre-prepare from a backup': 1,
      'outside the watermarks': 1,
    });
    cluster.inject(0, 1, cluster.prePrepare(16, [requestFrame()]).frame);
    expect(cluster.sentOf('prepare').map(({ sequence }) => sequence)).toEqual([16, 16, 16]);
  });

  it('executes in sequence order when batches commit out of order', () => {
    const cluster = new Cluster();
    cluster.delivers = ({ message }) => message.kind !== 'commit' || message.sequence !== 1;
    for (const value of [10, 20])
      cluster.submit(requestFrame({ instance: `i${value}`, operation: encodeNumber(value) }));
    expect(cluster.each('index')).toEqual([0, 0, 0, 0]);
    cluster.delivers = () => true;
    cluster.tick(2);
    expect(cluster.node(3).executed.map(({ index, data }) => `${index}: ${decodeNumber(data)}`)).toEqual([
      '1: 10',
      '2: 20',
    ]);
  });

  it('orders a lone request immediately, and batches those that arrive while the pipeline is full (pbft-16)', () => {
    const cluster = new Cluster({ pipelineMax: 1 });
    const { write } = cluster.client();
    expect(write(0)).toEqual([1]);
    expect(write(1, 2, 3, 4, 5)).toEqual([2, 3, 4, 5, 6]);
    expect(cluster.each('lastExecuted')).toEqual([4, 4, 4, 4]);
  });

  it.each(['signed', 'mac'] as const)('verifies only the signatures that it needs (%s)', (authentication) => {
    const cluster = new Cluster({ authentication, checkpointInterval: 64 });
    cluster.client().write(1, 2, 3, 4, 5, 6, 7, 8, 9);
    const batches = cluster.state(0).lastExecuted;
    expect(cluster.nodes.map(({ verifications }) => verifications)).toEqual(
      authentication === 'signed' ? [10, batches, batches, batches] : [0, 0, 0, 0],
    );
  });
});

describe('§4.3 garbage collection', () => {
  const fill = (cluster: Cluster, count: number) => {
    cluster.submit(requestFrame({ mode: 'open', operation: Uint8Array.of(SESSION_VERSION) }), [0]);
    for (let timestamp = 1; timestamp < count; timestamp++) cluster.submit(requestFrame({ timestamp }), [0]);
  };

  it('discards the log below a stable checkpoint, in memory and on disk', () => {
    const cluster = new Cluster();
    fill(cluster, 10);
    cluster.restart(2);
    for (const { slots, durable } of [cluster.state(1), cluster.state(2)]) {
      expect([[...slots.keys()], [...durable.log.keys()], [...durable.snapshots.keys()]]).toEqual([
        [9, 10],
        [9, 10],
        [8],
      ]);
    }
  });

  it('stops proposing below the high watermark until a checkpoint is stable', () => {
    const cluster = new Cluster();
    cluster.delivers = ({ message }) => message.kind !== 'checkpoint';
    fill(cluster, 20);
    expect(cluster.each('lastExecuted')).toEqual([12, 12, 12, 12]);
    cluster.delivers = () => true;
    cluster.tick(3);
    expect(cluster.each('index')).toEqual([19, 19, 19, 19]);
  });

  it('transfers state to a late replica, past a source that corrupts it (pbft-11, pbft-14)', () => {
    const cluster = new Cluster({ chunkBytes: 16 });
    cluster.node(3).isUp = false;
    fill(cluster, 22);
    cluster.delivers = ({ from, message }) => {
      if (from !== 0 || message.kind !== 'state' || message.chunk < 2) return true;
      cluster.node(3).driver.message(cluster.now, nameOf(0), sealed(0, 3, { ...message, data: new Uint8Array(16) }));
      return false;
    };
    cluster.restart(3);
    cluster.tick(4);
    expect(cluster.each('index')).toEqual([21, 21, 21, 21]);
    expect(cluster.node(3).indications).toContainEqual({ kind: 'state-transferred', sequence: 20 });
    expect(cluster.each('dropped')[3]).toMatchObject({ 'corrupt chunk': 1 });
    expect(cluster.submit(requestFrame({ timestamp: 3 }), [3])).toMatchObject([{ kind: 'reply' }]);
  });

  it('repairs a replica whose checkpoint differs from the quorum’s', () => {
    const cluster = new Cluster();
    cluster.state(3).index = 100;
    fill(cluster, 6);
    expect(cluster.node(3).indications.map(({ kind }) => kind)).toEqual([
      'checkpoint-stable',
      'state-diverged',
      'state-transferred',
    ]);
    expect(cluster.each('index')).toEqual([5, 5, 5, 5]);
  });
});

describe('§4.4 view changes', () => {
  /** The primary crashes after sequence number 2 prepared. No backup received sequence number 1. */
  function afterCrash(): Cluster {
    const cluster = new Cluster();
    cluster.delivers = ({ message }) =>
      message.kind !== 'commit' && !(message.kind === 'pre-prepare' && message.sequence === 1);
    for (const value of [10, 20])
      cluster.submit(requestFrame({ instance: `i${value}`, operation: encodeNumber(value) }));
    cluster.node(0).isUp = false;
    return cluster;
  }

  it('keeps prepared batches and fills gaps with null requests (pbft-2, pbft-4)', () => {
    const cluster = afterCrash();
    const prepared = cluster.sentOf('commit')[0]?.digest;
    cluster.delivers = () => true;
    cluster.tick(8);
    expect(cluster.sentOf('new-view')[0]).toMatchObject({ view: 1, digests: [NULL_DIGEST, prepared] });
    expect(cluster.node(2).executed.map(({ data }) => decodeNumber(data))).toEqual([20, 10]);
  });

  it('rejects a NEW-VIEW whose O set does not follow from a quorum of VIEW-CHANGE messages (pbft-1)', () => {
    const cluster = afterCrash();
    cluster.delivers = ({ message }) => message.kind !== 'new-view';
    cluster.tick(8);
    const [honest] = cluster.sentOf('new-view');
    if (honest === undefined) throw new Error('No NEW-VIEW was sent.');
    const [first, second] = honest.viewChanges as [Uint8Array, Uint8Array];
    const lies = [{ digests: [] }, { viewChanges: [first, second] }, { viewChanges: [first, second, second] }];
    for (const lie of lies) cluster.inject(1, 2, { ...honest, ...lie });
    cluster.inject(3, 2, honest);
    expect([cluster.each('mode')[2], cluster.each('dropped')[2]?.['invalid new-view']]).toEqual(['view-change', 4]);
    cluster.inject(1, 2, honest);
    expect(cluster.each('mode')[2]).toBe('normal');
  });

  it('completes although one VIEW-CHANGE has a false certificate (pbft-3)', () => {
    const cluster = afterCrash();
    const certificate = [0, 0, 0].map((from) => sealed(from, 1, { kind: 'checkpoint', sequence: 400, digest: 'x' }));
    cluster.inject(0, 1, { kind: 'view-change', view: 1, certificate, prepared: [], prePrepared: [] });
    cluster.delivers = () => true;
    cluster.tick(8);
    expect(cluster.each('index')).toEqual([0, 2, 2, 2]);
    expect(cluster.each('dropped')[1]).toMatchObject({ 'invalid view-change': 1 });
  });
});

describe('§4.5.2 liveness', () => {
  it('doubles the timeout after each view change that fails', () => {
    const cluster = new Cluster();
    cluster.delivers = ({ message }) => message.kind !== 'pre-prepare' && message.kind !== 'view-change';
    cluster.submit(requestFrame());
    const periods = [0, 0, 0, 0, 0];
    for (let view = 0; view < periods.length; view = cluster.state(0).durable.view) {
      periods[view] = (periods[view] as number) + 1;
      cluster.tick();
    }
    expect(periods.slice(1)).toEqual([4, 8, 16, 32]);
  });

  it('joins a view change that f+1 replicas ask for, but not one that f ask for', () => {
    const cluster = new Cluster();
    const status = { ...cluster.sentOf('status')[0], wantedView: 1 } as Parameters<typeof sealed>[2];
    cluster.inject(2, 3, status);
    expect(cluster.state(3).durable.wantedView).toBe(0);
    cluster.inject(1, 3, status);
    expect(cluster.state(3).durable).toMatchObject({ wantedView: 1, view: 1 });
  });

  it('keeps a replica that times out alone working in the current view (pbft-17)', () => {
    const cluster = new Cluster();
    cluster.delivers = ({ to, message }) => to !== 3 || message.kind === 'endorse';
    cluster.submit(requestFrame());
    cluster.tick(10);
    expect(cluster.state(3).durable).toMatchObject({ wantedView: 1, view: 0 });
    cluster.delivers = () => true;
    cluster.node(2).isUp = false;
    expect(cluster.client().write(1)).toEqual([2]);
  });
});

describe('§4.6 non-determinism', () => {
  it('gives every replica the same non-decreasing time, also after all restart with other clocks', () => {
    const cluster = new Cluster();
    const { write } = cluster.client();
    cluster.tick(50);
    write(1);
    cluster.now = 0 as Ticks;
    for (const i of cluster.nodes.keys()) cluster.restart(i);
    cluster.tick(20);
    write(2);
    const [before = 0, after = 0] = cluster
      .node(0)
      .executed.slice(-2)
      .map(({ time }) => time);
    expect(cluster.nodes.map(({ executed }) => executed.at(-1)?.time)).toEqual([after, after, after, after]);
    expect([Math.round(before / PERIOD), Math.round(after / PERIOD)]).toEqual([50, 70]);
  });

  it.each([0, 2_000])('has backups reject the time %i when their clocks show 1000', (time) => {
    const cluster = new Cluster({ clockSkewTicks: 100 as Ticks });
    cluster.tick(100);
    cluster.inject(0, 1, cluster.prePrepare(1, [requestFrame()], time).frame);
    expect([cluster.sentOf('prepare'), cluster.each('dropped')[1]]).toEqual([[], { 'batch with a wrong time': 1 }]);
  });
});

describe('§5.1 read-only requests', () => {
  it('answers a read without ordering it', () => {
    const cluster = new Cluster();
    const { write, read } = cluster.client();
    write(1);
    expect([read(), cluster.each('lastExecuted')]).toEqual([[1], [2, 2, 2, 2]]);
  });

  it('holds a read at a replica that prepared a write but has not executed it', () => {
    const cluster = new Cluster();
    cluster.delivers = ({ to, message }) => to < 2 || message.kind !== 'commit';
    expect(cluster.submit(requestFrame())).toHaveLength(2);
    const replies = cluster.ask(2, { kind: 'request', frame: requestFrame({ mode: 'read' }) });
    cluster.settle();
    expect(replies).toEqual([]);
    cluster.delivers = () => true;
    cluster.tick(2);
    expect(replies).toMatchObject([{ kind: 'reply' }]);
  });

  it('orders a read that cannot get a quorum of replies (pbft-12)', () => {
    const cluster = new Cluster();
    cluster.reaches = (position) => position < 2;
    const results = cluster.client().read();
    expect(results).toEqual([]);
    cluster.tick();
    expect([results, cluster.node(0).executed]).toMatchObject([[0], [{ isQuery: true, index: 0 }]]);
  });
});

describe('§5.2 authenticators that are valid at some replicas only (pbft-10)', () => {
  it.each([
    { validAt: [1], executed: 0 },
    { validAt: [1, 2], executed: 1 },
    { validAt: [0, 1], executed: 1 },
    { validAt: [1, 2, 3], executed: 1 },
  ])('a request valid at $validAt causes no view change', ({ validAt, executed }) => {
    const cluster = new Cluster({ authentication: 'mac' });
    cluster.submit(requestFrame({}, validAt));
    cluster.tick(60);
    expect([cluster.each('index'), cluster.each('view')]).toEqual([Array(4).fill(executed), [0, 0, 0, 0]]);
    expect(cluster.each('pendingRequests')).toEqual([0, 0, 0, 0]);
  });

  it('a client can cause one view change with requests valid only at the primary, and no more', () => {
    const cluster = new Cluster({ authentication: 'mac' });
    const { write } = cluster.client();
    for (let round = 1; round <= 4; round++) {
      cluster.submit(requestFrame({ instance: `i${round}` }, [cluster.state(0).durable.view]));
      const results = write(round);
      cluster.tick(12);
      expect(results).toEqual([round]);
    }
    expect([cluster.each('view'), cluster.each('suspectedClients')[2]]).toEqual([[1, 1, 1, 1], ['bob']]);
  });
});
