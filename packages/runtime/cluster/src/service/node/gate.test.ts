import { FrameType } from '@troupe/actors';
import { createSystem, defineTopic } from 'troupe';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { batchOf, startVictim, WireRef } from './raw-peer.fixture.ts';

const FORBIDDEN = { code: 'TROUPE_CLUSTER_FORBIDDEN' };

async function victim() {
  const started = await startVictim(createSystem);
  onTestFinished(() => started.system[Symbol.asyncDispose]());
  return started;
}

describe('a peer that sends arbitrary frames', () => {
  it('reaches a listed actor, but not an unlisted one', async () => {
    const { peer, hidden, openId, hiddenId } = await victim();
    const ask = { type: FrameType.Ask, correlation: 1, payload: 'hello' };
    expect(await peer.send({ ...ask, target: openId })).toMatchObject([{ type: FrameType.Reply, payload: 'hello' }]);
    expect(await peer.send({ ...ask, target: hiddenId })).toMatchObject([
      { type: FrameType.Failure, payload: FORBIDDEN },
    ]);
    await peer.send({ type: FrameType.Tell, target: hiddenId });
    expect(await hidden.ask.touched()).toBe(0);
  });

  it('cannot find, monitor or inspect an unlisted actor', async () => {
    const { peer, openId, hiddenId: id } = await victim();
    const found = await peer.find();
    expect(found.map(({ data }) => data[1])).toEqual([openId]);
    expect(JSON.stringify(found)).not.toContain('file:');
    expect(await peer.send({ payload: { op: 'monitor', watcher: 7, id } })).toMatchObject([
      { payload: { op: 'down', reason: { error: FORBIDDEN } } },
    ]);
    for (const op of ['describe-wait', 'room'])
      expect(await peer.send({ payload: { op, id, wait: 1, request: 2 } })).toMatchObject([
        { payload: { error: FORBIDDEN } },
      ]);
  });

  it('cannot forge a ref through which a listed actor would reach an unlisted one', async () => {
    const { peer, hidden, errors, openId, hiddenId } = await victim();
    const found = await peer.find();
    const [node, , definition, , , , seal] = found[0].data;
    const forged = new WireRef([node, hiddenId, definition, ['touch'], [], null, seal]);
    await peer.send({ type: FrameType.Tell, kind: 1, target: openId, payload: forged });
    expect(errors).toContainEqual(expect.objectContaining({ code: 'TROUPE_FRAME_MALFORMED' }));
    expect(await hidden.ask.touched()).toBe(0);
  });

  it('cannot spawn, stop, link, compute, take snapshots or change the allow-list', async () => {
    const { system, peer, openId } = await victim();
    const receive = vi.spyOn(system.kernel.control, 'receive');
    const operations = [
      'spawn',
      'stop',
      'link',
      'exit',
      'compute',
      'shutdown-actors',
      'snapshot-marker',
      'restore-part',
    ];
    for (const op of [
      ...operations,
      'name-find',
      'offer',
      'publish',
      'cluster-allow',
      'cluster-sync',
      'cluster-peer',
    ]) {
      expect(system.kernel.control.specOf(op), op).toBeDefined();
      const payload = { op, id: openId, url: import.meta.url, request: 1 };
      expect(await peer.send({ payload }), op).toMatchObject([{ payload: { op: 'answer', error: FORBIDDEN } }]);
    }
    expect(receive).not.toHaveBeenCalled();
  });

  it('cannot send a control message on the data lane', async () => {
    const { system, peer } = await victim();
    const receive = vi.spyOn(system.kernel.control, 'receiveInOrder');
    await peer.send({ type: FrameType.Tell, target: 0, payload: { op: 'snapshot-marker' } });
    expect([receive.mock.calls, peer.sessions]).toEqual([[], 2]);
  });

  it('can publish only listed topics', async () => {
    const { system, peer } = await victim();
    const received: unknown[] = [];
    for (const topic of ['news', 'secrets']) {
      system.subscribe(defineTopic(topic), (payload) => received.push(payload));
      await peer.send({ payload: { op: 'cluster-publish', topic, payload: topic } });
    }
    expect(received).toEqual(['news']);
  });

  it('causes no code to be compiled', async () => {
    const { node, peer, hiddenId } = await victim();
    const frames = Array.from({ length: 100 }, () => ({
      type: FrameType.Reply,
      target: hiddenId,
      payload: { peersKey: 1 },
    }));
    const packet = peer.packetOf(true, batchOf(...frames));
    const compile = vi.spyOn(globalThis, 'Function');
    node.receive(packet);
    const calls = compile.mock.calls.length;
    compile.mockRestore();
    expect([calls, peer.sessions]).toEqual([0, 1]);
  });

  it('loses its session when its fragments exceed the size limit', async () => {
    const { node, peer } = await victim();
    const fragment = new Uint8Array(2 ** 20);
    for (let count = 0; count < 16; count++) node.receive(peer.packetOf(true, fragment, false));
    expect(peer.sessions).toBe(1);
    node.receive(peer.packetOf(true, fragment, false));
    expect(peer.sessions).toBe(2);
  });

  it('is rejected if it belongs to another cluster', async () => {
    const { peer, errors } = await victim();
    peer.handshake('warehouse', 2);
    expect(errors).toMatchObject([{ code: 'TROUPE_CLUSTER_MISMATCH', data: { other: 'warehouse' } }]);
  });

  it('is rejected if it uses another wire version', async () => {
    const { node, peer, errors } = await victim();
    node.receive(peer.packetOf(true, batchOf({})).fill(1, 0, 1));
    expect(errors).toMatchObject([{ code: 'TROUPE_CLUSTER_VERSION', data: { other: 1 } }]);
  });
});
