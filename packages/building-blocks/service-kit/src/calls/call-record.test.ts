import { getEventListeners } from 'node:events';
import { TroupeError } from '@troupe/protocol';
import { expect, it } from 'vitest';
import { CallRecord } from './call-record.ts';

const read = (timeout = Infinity, signal?: AbortSignal): CallRecord => new CallRecord(timeout, signal, false);
const down = (node: string, reason = 'its thread was restarted', wasInFlight = true): Error =>
  new TroupeError('TROUPE_NODE_DOWN', reason, { data: { node, reason, wasInFlight } });

it('times out only after it has started, even with a timeout of 0 at time 0', () => {
  expect([read(0).isOverdue(5), read(0).start(0).isOverdue(0), read(9).start(0).isOverdue(8)]).toEqual([
    false,
    true,
    false,
  ]);
});

it('doubles its pauses up to the maximum, and ends them at the deadline', () => {
  const call = read(100).start(0);
  expect([0, 0, 0, 0, 97].map((now) => call.backoff({ min: 10, max: 50 }, now))).toEqual([10, 20, 40, 50, 3]);
});

it.each([
  [true, ['outcome-unknown', 'timeout', 'outcome-unknown', 'outcome-unknown', 'outcome-unknown', 'outcome-unknown']],
  [false, Array(6).fill('timeout')],
])('has an unknown outcome only while a write may have arrived (isWrite: %s)', (isWrite, expected) => {
  const call = new CallRecord(1, undefined, isWrite);
  const kinds = [false, true, false].flatMap((mayHaveArrived) => {
    call.beginAttempt();
    const inFlight = call.kindFor('timeout');
    call.endAttempt(mayHaveArrived);
    return [inFlight, call.kindFor('timeout')];
  });
  expect(kinds).toEqual(expected);
});

it.each([
  ['abc', 3],
  ['abcd', 7],
  ['aaa', 11],
])('ends with the last of the crashes of %s among %i servers', (nodes, servers) => {
  const call = read();
  expect([...nodes].findIndex((node, at) => call.countLoss(down(node), servers, at, at))).toBe(nodes.length - 1);
});

it('counts one crash once, however many attempts were in flight', () => {
  const call = read();
  for (const sentAt of [1, 2, 3]) expect(call.countLoss(down('a'), 3, sentAt, 10)).toBe(false);
  expect(call.losses).toBe(1);
});

it('counts neither network faults, planned stops nor unsent attempts', () => {
  const call = read();
  for (const reason of [
    'it did not respond',
    'it reset the connection',
    'its process left the cluster',
    'it was killed by order of main',
  ])
    call.countLoss(down('a', reason), 1, 0, 0);
  call.countLoss(down('a', 'its thread was restarted', false), 1, 0, 0);
  expect(call.losses).toBe(0);
});

it('ends the pauses of many calls through one listener on their signal', async () => {
  const controller = new AbortController();
  const handle = { host: { now: () => 0, after: () => () => {} }, onClose: () => () => {} };
  const pauses = [1, 2, 3].map(() => read(Infinity, controller.signal).pause(handle, { min: 1, max: 1 }));
  expect(getEventListeners(controller.signal, 'abort')).toHaveLength(1);
  controller.abort();
  await Promise.all(pauses);
  expect(getEventListeners(controller.signal, 'abort')).toHaveLength(0);
});
