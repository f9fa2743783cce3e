import { expect, it } from 'vitest';
import { ConnectionTiming } from './connection-timing.ts';

const OPTIONS = { label: 'a', connectTimeout: 10_000, handshakeTimeout: 1_250, pingInterval: 500, reconnectDelay: 250 };

it('raises the handshake timeout with the length of the outage, up to connectTimeout', () => {
  const timing = new ConnectionTiming(OPTIONS);
  expect([0, 2_500, 60_000].map((downFor) => timing.handshakeTimeout(downFor))).toEqual([1_250, 2_500, 10_000]);
});

it('backs off between reconnects, with jitter', () => {
  const timing = new ConnectionTiming(OPTIONS);
  expect([0, 8_000, 600_000].map((downFor) => timing.reconnectDelay(downFor, 0.5))).toEqual([250, 1_000, 2_000]);
  expect([0, 1].map((jitter) => timing.reconnectDelay(8_000, jitter))).toEqual([750, 1_250]);
});

it('allows a longer silence after one has ended a connection, until the link has been fast for a while', () => {
  const timing = new ConnectionTiming(OPTIONS);
  const toleratedAfter = (busyIntervals: number) => {
    for (let count = 0; count < busyIntervals; count++) expect(timing.isDead(true)).toBe(false);
    let silent = 1;
    while (!timing.isDead(false)) silent++;
    return silent;
  };
  expect([1, 1, 200].map(toleratedAfter)).toEqual([2, 6, 2]);
});
