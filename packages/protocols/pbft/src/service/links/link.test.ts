import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { EMPTY, encodeFrames, Kind } from './framing.ts';
import { Link } from './link.ts';
import { Quota, SLICE, UNSENT_BYTES_MAX } from './quota.ts';

/** Returns a link to a peer that never reads. Without a quota, it stays in its handshake. */
function open(quota?: Quota) {
  const socket = new Duplex({ read() {}, write() {} });
  const seen = { frames: 0, reason: '', fireTimer() {} };
  const after = (_delay: number, fire: () => void) => {
    seen.fireTimer = fire;
    return () => {};
  };
  const link = new Link(
    { after, nextTurn },
    socket as Socket,
    { [Kind.Hello]: 100 },
    {
      onFrame: () => seen.frames++,
      onClose: (reason) => (seen.reason = reason),
    },
  );
  if (quota !== undefined) link.establish({ [Kind.Message]: 100 }, quota);
  return { link, socket, seen };
}

it('bounds the unsent bytes of all links of a peer together, and frees them when a link closes', async () => {
  const quota = new Quota(nextTurn);
  const [first, second] = [open(quota).link, open(quota).link];
  const body = Buffer.alloc(UNSENT_BYTES_MAX / 8);
  let accepted = 0;
  for (let sent = 0; sent < 20; sent++, await nextTurn()) accepted += Number(first.send(Kind.Message, 0, body));
  expect([accepted, second.send(Kind.Message, 0, body)]).toEqual([8, false]);
  first.close('test');
  expect([quota.unsentBytes, second.send(Kind.Message, 0, body)]).toEqual([0, true]);
});

it('delivers a flood one slice at a time, alternates between the links of a peer, and loses nothing', async () => {
  let release = (): void => {};
  const quota = new Quota(() => new Promise<void>((resolve) => (release = resolve)));
  const links = [open(quota), open(quota)];
  const flood = encodeFrames(Array(SLICE.frames).fill({ kind: Kind.Message, id: 0, body: EMPTY }));
  for (const { socket } of links) socket.push(Buffer.concat([flood, flood, flood]));
  const slices = [];
  for (let turn = 0; turn < 7; turn++, release()) {
    await nextTurn();
    slices.push(links.map(({ seen }) => seen.frames / SLICE.frames).join());
  }
  expect(slices).toEqual(['1,0', '2,0', '2,1', '3,1', '3,2', '3,3', '3,3']);
});

it.each([
  ['keeps an established link that receives bytes', true, true, ''],
  ['closes an established link that receives nothing', true, false, 'the peer did not respond'],
  ['closes a link whose handshake arrives too slowly', false, true, 'the peer did not respond'],
])('%s', async (_name, isEstablished, receives, reason) => {
  const { socket, seen } = open(isEstablished ? new Quota(nextTurn) : undefined);
  for (let interval = 0; interval < 6; interval++) {
    if (receives) socket.push(Buffer.of(0));
    await nextTurn();
    seen.fireTimer();
  }
  expect(seen.reason).toBe(reason);
});
