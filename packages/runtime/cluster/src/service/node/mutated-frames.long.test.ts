import { FrameType } from '@troupe/actors';
import { Random } from '@troupe/protocol/testing';
import { createSystem } from 'troupe';
import { expect, it, onTestFinished } from 'vitest';
import type { Frame } from '../wire/frames.ts';
import { batchOf, PEER_NODE, startVictim, WireRef } from './raw-peer.fixture.ts';

const FRAMES = process.env['TROUPE_LONG'] === 'short' ? 10_000 : 1_000_000;

/** One valid frame of each kind that crosses processes. */
function validFrames(id: number, own: WireRef): Partial<Frame>[] {
  const ref = new WireRef([PEER_NODE, 5, 'Theirs', ['touch', 'items'], [1], 'name', 99]);
  const error = new Error('failed', { cause: 1 });
  const value = {
    text: 'é',
    list: [1.5, 2n, null],
    map: new Map([[1, new Set('a')]]),
    bytes: new Uint8Array(3),
    ref,
    own,
  };
  const ask = { type: FrameType.Ask, target: id, sender: 5, correlation: 9, timeLeft: 1_000 };
  const probe = { initiator: 1, node: PEER_NODE, look: 1, id, correlation: 0, path: ['x'], hops: 1 };
  const control = [
    { op: 'monitor', watcher: 5, id },
    { op: 'demonitor', watcher: 5, id },
    { op: 'down', watcher: id, ref: 5, reason: { kind: 'error', error } },
    { op: 'room', id, wait: 1, hasBarrier: false, request: 1 },
    { op: 'describe-wait', id, request: 2 },
    { op: 'ask-cancel', correlation: 9 },
    { op: 'probe', ...probe, blocked: [PEER_NODE, 5], way: [PEER_NODE, PEER_NODE] },
    { op: 'let-through', from: PEER_NODE },
    { op: 'let-go', id },
    { op: 'stream-credit', stream: 1, credit: 4 },
    { op: 'stream-item', stream: 1, value },
    { op: 'answer', request: 1, value: [ref] },
    { op: 'cluster-watch', key: 'tall' },
    { op: 'cluster-offers', key: 'tall', refs: [ref] },
    { op: 'cluster-publish', topic: 'news', payload: value },
  ];
  return [
    { type: FrameType.Tell, target: id, payload: value, extra: { context: { traceparent: '00' }, extra: undefined } },
    { type: FrameType.Tell, kind: 1, target: id, payload: ref },
    {
      ...ask,
      payload: value,
      extra: [
        [0, 5],
        [PEER_NODE, 6],
      ],
    },
    { ...ask, kind: 2, extra: { opens: [] } },
    { type: FrameType.Reply, correlation: 1, payload: value },
    { type: FrameType.Failure, correlation: 1, payload: error },
    ...control.map((payload) => ({ payload })),
  ];
}

function mutate(valid: Uint8Array, random: Random): Uint8Array {
  const bytes = new Uint8Array(valid);
  for (let changes = 1 + random.below(3); changes > 0; changes--) {
    const at = random.below(bytes.length);
    const how = random.below(4);
    if (how === 0) bytes.copyWithin(at, random.below(bytes.length));
    else bytes[at] = how === 1 ? random.below(256) : (bytes[at] as number) ^ (1 << random.below(8));
  }
  return random.perMille(50) ? bytes.subarray(0, 1 + random.below(bytes.length)) : bytes;
}

it(`survives ${FRAMES} mutated frames, and keeps its unlisted actor out of reach`, { timeout: 1_800_000 }, async () => {
  const { system, node, peer, hidden, openId } = await startVictim(createSystem);
  await using _ = system;
  const found = await peer.find();
  const frames = validFrames(openId, found[0]);
  for (const frame of frames) await peer.send(frame);
  expect(peer.sessions, 'the frames are valid before they are mutated').toBe(1);
  const batches = frames.map((frame) => [(frame.type ?? FrameType.Control) > FrameType.Ask, batchOf(frame)] as const);
  // Most frames cause several errors, and capturing their stacks would take most of the time.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  onTestFinished(() => {
    Error.stackTraceLimit = stackTraceLimit;
  });
  const random = new Random(1);
  peer.isReading = false;
  for (let count = 1; count <= FRAMES; count++) {
    const [isControl, batch] = batches[random.below(batches.length)] as (typeof batches)[number];
    node.receive(peer.packetOf(isControl, mutate(batch, random)));
    if (count % 100 !== 0) continue;
    // Also damage the header of a packet. The session then has to be replaced, as it would be after its timeout.
    node.receive(mutate(peer.packetOf(isControl, batch.subarray(0, 1)), random));
    node.setPeer(PEER_NODE.slice(0, 16), false, 'a timeout');
    node.setPeer(PEER_NODE.slice(0, 16), true);
    await new Promise((resolve) => setImmediate(resolve));
  }
  // Both outcomes must be common: frames that end the session, and frames that get past the decoder.
  expect(peer.sessions / FRAMES).toBeGreaterThan(0.2);
  expect(system.counters().get('main')?.enqueued).toBeGreaterThan(FRAMES / 100);
  peer.isReading = true;
  const ask = { type: FrameType.Ask, target: openId, correlation: 1, payload: 'still there' };
  expect(await peer.send(ask)).toMatchObject([{ type: FrameType.Reply, payload: 'still there' }]);
  expect(await hidden.ask.touched()).toBe(0);
});
