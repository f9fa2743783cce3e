import { chooseTame, EffectRecorder, type Event, type RequestId, ticks } from '@troupe/protocol';
import { type RetryPolicy, retryDelay } from '@troupe/protocol/internal';
import { pack, unpack } from 'msgpackr';
import { describe, expect, it } from 'vitest';
import { applyOnce, type Barrier, compensateOnce, pruneBarrier } from './barrier.ts';
import { orchestrator } from './orchestrator.ts';
import type { SagaPlan } from './plan.ts';
import { newRecord } from './record.ts';
import { decodeWrite, encodeWrite } from './record-format.ts';
import type { Orchestrator } from './shape.ts';

const policy: RetryPolicy = { timeout: Infinity, attempts: 1, backoff: { min: 10, max: 50, factor: 2, jitter: 0.5 } };
const plan: SagaPlan = { version: 1, steps: [{ name: 'pay', stage: 0, action: policy, compensation: policy }] };
const data = Uint8Array.of(7);
const now = ticks(0);

describe('the orchestrator', () => {
  function started() {
    const core = orchestrator();
    const state = core.init({ plans: [plan], unfinishedMax: 1, finishedMax: 1 }, undefined);
    const step = (event: Event<Orchestrator>): string[] => {
      const out = new EffectRecorder<Orchestrator>(chooseTame);
      out.isOpen = true;
      core.step(state, event, out);
      return out.take().map(({ kind }) => kind);
    };
    const start = (id: number) =>
      step({ kind: 'request', now, id: id as RequestId, request: { kind: 'start', id: 'a', data } });
    return { state, step, start };
  }

  it('shows, acknowledges and invokes nothing until the record is durable', () => {
    const { state, step, start } = started();
    expect([start(1), start(2)]).toEqual([['persist'], []]);
    expect(state.runs.get('a')?.stored).toBeUndefined();
    expect(step({ kind: 'persisted', now, token: 0 })).toEqual(['indicate', 'reply', 'reply', 'request']);
    step({ kind: 'replied', now, token: 1, reply: { kind: 'succeeded', result: null } });
    expect(state.runs.get('a')?.stored?.status).toBe('running');
    step({ kind: 'persisted', now, token: 2 });
    expect(state.runs.get('a')?.stored?.status).toBe('completed');
  });

  it('does nothing more after a failed write', () => {
    const { step, start } = started();
    start(1);
    step({ kind: 'persist-failed', now, token: 0, reason: 'no space' });
    expect(start(2)).toEqual(['ignore']);
  });

  it('doubles the delay up to its maximum, and subtracts the jitter', () => {
    expect([1, 2, 3, 4, 5_000].map((failures) => retryDelay(policy, failures, 0))).toEqual([10, 20, 40, 50, 50]);
    expect(retryDelay(policy, 3, 512)).toBe(30);
  });
});

describe('a barrier', () => {
  it('returns the first result, undoes it once, and then rejects the action', () => {
    const barrier: Barrier<string> = new Map();
    const undone: string[] = [];
    expect([applyOnce(barrier, 'k', 0, () => 'one'), applyOnce(barrier, 'k', 0, () => 'two')]).toEqual(['one', 'one']);
    for (const _ of [1, 2]) compensateOnce(barrier, 'k', 0, (result) => undone.push(result));
    expect([undone, applyOnce(barrier, 'k', 0, () => 'three')]).toEqual([['one'], undefined]);
  });

  it('forgets keys by the time of their last change', () => {
    const barrier: Barrier<number> = new Map();
    for (const [at, key] of ['a', 'b', 'c'].entries()) applyOnce(barrier, key, at, () => at);
    compensateOnce(barrier, 'a', 3, () => {});
    pruneBarrier(barrier, 2);
    expect([...barrier.keys()]).toEqual(['c', 'a']);
  });
});

describe('a stored saga', () => {
  const write = { id: 'a', saga: newRecord('a', data, plan, 2 ** 41) };

  it('is standard MessagePack that starts with the format version', () => {
    const step = ['pay', 0, true, 0, 0, null, null];
    expect(unpack(encodeWrite(write))).toEqual([1, 'a', 1, 0, data, [step], null, 2 ** 41, 2 ** 41]);
    for (const one of [write, { id: 'a', saga: null }]) expect(decodeWrite(encodeWrite(one))).toEqual(one);
  });

  it('has format 2 if its keys have a prefix, which release 0.1 would drop', () => {
    const progress = { retryAt: 5, spent: 6, crashes: 1, isAlone: true };
    const saga = newRecord('a', data, plan, 0, 'Order/');
    const prefixed = { id: 'a', saga: { ...saga, steps: saga.steps.map((step) => ({ ...step, progress })) } };
    expect(unpack(encodeWrite(prefixed))[0]).toBe(2);
    expect(decodeWrite(encodeWrite(prefixed))).toEqual(prefixed);
  });

  it('is rejected if it is truncated, has a later format or has an invalid field', () => {
    const bytes = encodeWrite(write);
    const truncated = Array.from(bytes, (_, length) => bytes.subarray(0, length));
    for (const bad of [...truncated, pack([3, 'a']), pack([1, 'a', 1, 0, data, [['pay']], null, 0, 0])])
      expect(() => decodeWrite(bad)).toThrow(expect.objectContaining({ code: 'TROUPE_SAGA_RECORD_MALFORMED' }));
  });
});
