/**
 * Malformed snapshot messages from a peer are rejected and counted. They may abort that snapshot, but never crash a
 * node.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import * as util from 'node:util';
import { defineActor, FrameType, Stat, type SystemSnapshot } from '@troupe/actors';
import { Snapshots } from '@troupe/actors/host';
import { Encoder, valueInspector } from '@troupe/codec';
import { describe, expect, it } from 'vitest';
import { generator } from '../generator.fixture.ts';
import { DATA, HostileNode, REPLY, Stage } from './hostile-node.fixture.ts';

const Keeper = defineActor(import.meta, 'Keeper', { init: () => ({ items: 0 }), on: { get: (state) => state.items } });

/** A hook that runs while the Flooder's state is being copied. */
const flood = { run: (): void => {} };
const Flooder = defineActor(import.meta, 'Flooder', {
  init: () => ({
    get size() {
      flood.run();
      return 1;
    },
  }),
  on: {},
});

const inspector = valueInspector(util);
const encoded = (record: unknown): Uint8Array => new Encoder({ inspector }).encode(record);
const piece = (bytes: Uint8Array, ...ends: number[]): object => ({
  op: 'snapshot-part',
  definitions: [],
  piece: { bytes: bytes.slice().buffer, ends: Uint32Array.from(ends).buffer },
});
const part = (record: unknown): object => {
  const bytes = encoded(record);
  return piece(bytes, bytes.length);
};

/** Starts a snapshot on the main node that involves both peers. */
async function taking(
  stage: Stage,
  first: HostileNode,
): Promise<{ end: Promise<SystemSnapshot | unknown>; id: string }> {
  const end = stage.system.snapshot({ timeout: 5_000 }).catch((error: unknown) => error);
  const [id] = stage.kernel.use(Snapshots).takings.keys();
  // Match by id, because markers of the previous snapshot may arrive late.
  await stage.until('its marker', () => {
    first.drain();
    return first.heard.some(({ payload }) => (payload as { id?: unknown } | null)?.id === id);
  });
  return { end, id: id as string };
}

const markerOf = (id: string, more: object = {}): object => ({
  op: 'snapshot-marker',
  id,
  initiator: 0,
  nodes: [0, 1, 2],
  bytesMax: 1 << 16,
  onlyIdle: false,
  atOnce: false,
  ...more,
});

async function answers(node: HostileNode, id: string, said: readonly object[]): Promise<void> {
  const marker = markerOf(id);
  await node.say(DATA, { type: FrameType.Tell, payload: marker });
  await node.control(marker);
  for (const message of said) await node.control({ id, ...message });
}

const DONE = { op: 'snapshot-done', pieces: 0, lastId: 5, root: 0 };
const doneOf = (pieces: number): object => ({ ...DONE, pieces });

describe('the main node, while taking a snapshot,', () => {
  it('aborts on a malformed part, names the node, and can take the next snapshot', async () => {
    await using stage = new Stage();
    using one = new HostileNode(stage, 1);
    using two = new HostileNode(stage, 2);
    await stage.system.spawn(Keeper, undefined, { node: 'main' });
    const wrong: readonly (readonly object[])[] = [
      [piece(new Uint8Array(4), 9)],
      [piece(new Uint8Array(4), 3, 1)],
      [piece(new Uint8Array(4), 3)],
      [piece(new Uint8Array(4), 0, 4)],
      [piece(new Uint8Array(4))],
      [{ op: 'snapshot-part', definitions: [], piece: { bytes: 'four', ends: [4] } }],
      [{ op: 'snapshot-part', definitions: [], piece: { bytes: new ArrayBuffer(4), ends: new ArrayBuffer(3) } }],
      [DONE, DONE],
      [DONE, piece(new Uint8Array(0))],
      // One piece was lost in transit.
      [part(1), doneOf(2)],
    ];
    for (const said of wrong) {
      const { end, id } = await taking(stage, one);
      await answers(one, id, said);
      expect(await end, JSON.stringify(said)).toMatchObject({
        code: 'TROUPE_SNAPSHOT_ABORTED',
        data: { reason: 'what is malformed', node: 'n1' },
      });
    }
    const { end, id } = await taking(stage, one);
    await answers(one, id, [DONE]);
    await answers(two, id, [DONE]);
    expect(((await end) as SystemSnapshot).actors).toHaveLength(1);
    expect(stage.kernel.use(Snapshots).takings.size).toBe(0);
    expect(stage.thrown).toEqual([]);
  });

  it('counts definitions toward maxBytes, as well as records', async () => {
    await using stage = new Stage();
    using one = new HostileNode(stage, 1);
    using _two = new HostileNode(stage, 2);
    const end = stage.system.snapshot({ timeout: 5_000, maxBytes: 1 << 16 }).catch((error: unknown) => error);
    const [id] = stage.kernel.use(Snapshots).takings.keys();
    const definitions = [{ key: `k#${'K'.repeat(4_000)}`, kinds: [], streams: [] }];
    for (let n = 0; n < 16; n++) await one.control({ ...piece(new Uint8Array(0)), id, definitions });
    expect(await end).toMatchObject({ data: { reason: 'more bytes than allowed', node: 'n1' } });
  });

  it('includes asks in flight, except those cancelled in advance', async () => {
    await using stage = new Stage();
    using one = new HostileNode(stage, 1);
    using two = new HostileNode(stage, 2);
    const target = stage.idOf((await stage.system.spawn(Keeper, undefined, { node: 'main' })) as never);
    await one.control({ op: 'ask-cancel', correlation: 7 });
    await one.isRead();
    const { end, id } = await taking(stage, one);
    for (const correlation of [7, 8]) await one.say(DATA, { type: FrameType.Ask, target, correlation });
    await answers(one, id, [DONE]);
    await answers(two, id, [DONE]);
    const { channels, nodes } = (await end) as SystemSnapshot;
    const asks = channels.flatMap(({ messages }) => messages.map((message) => 'ask' in message && message.ask));
    expect(asks).toEqual([8 * nodes.length + 1]);
  });

  it('names the node that sent malformed records when the snapshot is read', async () => {
    await using stage = new Stage();
    using one = new HostileNode(stage, 1);
    using two = new HostileNode(stage, 2);
    await stage.system.spawn(Keeper, undefined, { node: 'main' });
    const keeper = { key: 'k#K', kinds: [], streams: [] };
    const wrong: readonly object[] = [
      piece(new Uint8Array([1, 2, 3]), 3),
      piece(new Uint8Array([0xc1]), 1),
      part(null),
      part({ no: 'such' }),
      { ...part({ definition: 0 }), definitions: [keeper] },
      { ...part({ definition: 0, id: 3, parent: 5, argument: 1, state: {} }), definitions: [keeper] },
      part({ definition: 0, id: 3, parent: undefined, argument: 1, state: {} }),
      part([9, 0, {}]),
      part([0, 7, { type: 'message' }]),
      part([0, 0, { type: 'message' }]),
    ];
    for (const said of wrong) {
      const { end, id } = await taking(stage, one);
      await answers(one, id, [said, doneOf(1)]);
      await answers(two, id, [DONE]);
      const taken = (await end) as SystemSnapshot;
      for (const look of ['actors', 'channels', 'suspended', 'definitions'] as const)
        expect(() => taken[look], JSON.stringify(said)).toThrow(
          expect.objectContaining({
            code: 'TROUPE_SNAPSHOT_INVALID',
            message: expect.stringContaining('recorded by n1'),
          }),
        );
    }
    expect(stage.thrown).toEqual([]);
  });

  it('retries after a too-many-snapshots rejection that its previous attempt may have caused, but not after a first attempt', async () => {
    await using stage = new Stage();
    using one = new HostileNode(stage, 1);
    using _two = new HostileNode(stage, 2);
    const { takings } = stage.kernel.use(Snapshots);
    const tooMany = 'more snapshots at once than a node takes';
    const refusedFor = async (why: string): Promise<void> => {
      await stage.until('an attempt', () => takings.size === 1);
      const [id] = takings.keys();
      await one.control({ op: 'snapshot-refused', id, why, of: 'x' });
      await stage.until('its end', () => !takings.has(id as string));
    };
    const take = () => stage.system.snapshot({ timeout: 5_000 }).catch((error: unknown) => error);
    const first = take();
    await refusedFor(tooMany);
    expect(await first).toMatchObject({ data: { reason: tooMany } });
    const second = take();
    await refusedFor('a node is starting its actors again');
    await refusedFor(tooMany);
    await refusedFor('timed out');
    expect(await second).toMatchObject({ data: { reason: 'timed out' } });
  });

  it('answers messages about unknown snapshots with snapshot-over', async () => {
    await using stage = new Stage();
    using one = new HostileNode(stage, 1);
    using _two = new HostileNode(stage, 2);
    await one.control({ id: 'none', ...part(1) });
    await one.control({ ...DONE, id: 'none' });
    await one.control({ op: 'snapshot-refused', id: 'none', why: 'timed out', of: 'x' });
    await one.control({ op: 'snapshot-refused', id: 'none', why: 'no reason', of: 'x' });
    await one.control({ ...DONE, id: 'x'.repeat(5_000) });
    await one.isRead();
    await stage.heard(one, 'snapshot-over');
    expect(stage.counters.framesRefused).toBe(4);
  });
});

describe('a worker node that takes part in snapshots', () => {
  it('limits its concurrent recordings, and abandons them only when the main node says so', async () => {
    await using stage = new Stage({ index: 1 });
    using home = new HostileNode(stage, 0);
    using other = new HostileNode(stage, 2);
    const marker = (id: string): object => markerOf(id, { bytesMax: 1_000 });
    for (let count = 0; count < 100; count++) await other.control(marker(`s${count}`));
    await stage.until('refusals', () => {
      home.drain();
      return home.heard.filter(({ payload }) => (payload as { op?: unknown }).op === 'snapshot-refused').length === 92;
    });
    await nextTurn();
    const refused = stage.counters.framesRefused;
    await other.control(marker('s0'));
    await other.control({ op: 'snapshot-over', id: 's0' });
    await other.isRead();
    expect(stage.counters.framesRefused - refused).toBe(2);
    for (let count = 0; count < 8; count++) await home.control({ op: 'snapshot-over', id: `s${count}` });
    await home.isRead();
    await other.control(marker('another'));
    await other.isRead();
    await nextTurn();
    home.drain();
    expect(home.heard.filter(({ payload }) => (payload as { op?: unknown }).op === 'snapshot-refused')).toHaveLength(
      92,
    );
    expect(stage.thrown).toEqual([]);
  });

  it('sends its whole recording even if its reply queue to the main node is full', async () => {
    await using stage = new Stage({ index: 1 });
    using home = new HostileNode(stage, 0);
    using other = new HostileNode(stage, 2);
    flood.run = () => {
      const { departures, stats } = stage.kernel;
      const dropped = stats[Stat.RepliesDropped] as number;
      while (stats[Stat.RepliesDropped] === dropped) departures.control(0, { op: 'recovered' });
    };
    await stage.system.spawn(Flooder);
    const marker = markerOf('s');
    for (const node of [home, other]) {
      await node.say(DATA, { type: FrameType.Tell, payload: marker });
      await node.control(marker);
    }
    const said = (): { readonly op: string }[] => home.heard.map(({ payload }) => payload as { readonly op: string });
    await stage.until('the end of its part', () => {
      home.drain();
      // The fake main node rings a different doorbell.
      stage.transport.recheck();
      return said().at(-1)?.op === 'snapshot-done';
    });
    expect(said().at(-1)).toMatchObject({ op: 'snapshot-done', pieces: 1 });
    expect(said().filter(({ op }) => op === 'snapshot-part')).toHaveLength(1);
    expect(stage.thrown).toEqual([]);
  });

  it('tolerates arbitrary frames while it records', async () => {
    await using stage = new Stage({ index: 1 });
    using home = new HostileNode(stage, 0);
    using other = new HostileNode(stage, 2);
    await other.control(markerOf('s'));
    // Recording has begun once the node has sent its own marker.
    await stage.heard(home, 'snapshot-marker');
    for (const payload of [null, undefined, 5, 'text', [], { op: 7 }, { op: 'down' }, { op: 'publish', topic: 't' }])
      await home.say(REPLY, { type: FrameType.Control, payload });
    for (const type of [FrameType.Reply, FrameType.Failure, 9, 255])
      for (const lane of [DATA, REPLY] as const) await home.say(lane, { type, correlation: 3, payload: null });
    for (const target of [0, 1, 77, 2 ** 32 - 1])
      for (const sender of [0, 5, 2 ** 32 - 1])
        for (const type of [FrameType.Tell, FrameType.Ask])
          await home.say(DATA, { type, kind: 4_000, target, sender, correlation: 9, payload: { x: [1] } });
    await home.isRead();
    expect(stage.thrown).toEqual([]);
    await home.control({ op: 'snapshot-over', id: 's' });
    await home.isRead();
  });

  it('rejects a malformed marker, and one whose node list differs from the running nodes', async () => {
    await using stage = new Stage({ index: 1 });
    using home = new HostileNode(stage, 0);
    using other = new HostileNode(stage, 2);
    const random = generator(7);
    const wrong: unknown[] = [undefined, 5, 'marker', [], { op: 'snapshot-marker' }, { op: 'stop', id: 1 }];
    for (let count = 0; count < 50; count++)
      wrong.push({
        op: 'snapshot-marker',
        id: random(2) === 0 ? count : 'x',
        nodes: random(2) === 0 ? [-1] : 'all',
        bytesMax: 'much',
      });
    for (const payload of wrong) await other.say(DATA, { type: FrameType.Tell, payload });
    await other.isRead();
    expect(stage.counters.framesRefused).toBe(wrong.length);
    await other.control(markerOf('few', { nodes: [0, 1] }));
    await stage.heard(home, 'snapshot-refused');
    expect(home.heard.at(-1)?.payload).toMatchObject({ id: 'few', why: 'a node came up', of: 'n2' });
    expect(stage.thrown).toEqual([]);
  });

  it('accepts restore requests only from the main node, and only in order', async () => {
    await using stage = new Stage({ index: 1 });
    using _home = new HostileNode(stage, 0);
    using other = new HostileNode(stage, 2);
    const empty = { definitions: [], own: [], heads: [], piece: undefined };
    await other.control({ op: 'restore-part', request: 1, ...empty });
    await other.control({ op: 'restore-create', request: 2, lastId: 9 });
    await _home.control({ op: 'restore-begin', request: 3 });
    const malformed = expect.objectContaining({ code: 'TROUPE_CONTROL_MALFORMED' });
    expect((await other.answerTo(1)).error).toEqual(malformed);
    expect((await other.answerTo(2)).error).toEqual(malformed);
    expect((await _home.answerTo(3)).error).toEqual(malformed);
    expect(stage.thrown).toEqual([]);
  });
});
