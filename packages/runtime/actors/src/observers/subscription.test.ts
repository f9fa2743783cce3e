import { describe, expect, it, vi } from 'vitest';
import { type Subscription, subscription } from './subscription.ts';

function counting(signal?: AbortSignal): { counts: { begun: number; ended: number }; end: Subscription } {
  const counts = { begun: 0, ended: 0 };
  const begin = (): (() => void) => {
    counts.begun++;
    return () => {
      counts.ended++;
    };
  };
  return { counts, end: subscription(begin, signal === undefined ? undefined : { signal }) };
}

describe('a subscription', () => {
  it('ends once when it is called', () => {
    const { counts, end } = counting();
    expect(counts).toEqual({ begun: 1, ended: 0 });
    end();
    end();
    expect(counts).toEqual({ begun: 1, ended: 1 });
  });

  it('ends when its using block exits', () => {
    const { counts, end } = counting();
    {
      using _ = end;
    }
    expect(counts.ended).toBe(1);
  });

  it('ends when its signal aborts, and only once if it was called first', () => {
    const [first, second] = [new AbortController(), new AbortController()];
    const [byCall, bySignal] = [counting(first.signal), counting(second.signal)];
    byCall.end();
    first.abort();
    second.abort();
    expect([byCall.counts.ended, bySignal.counts.ended]).toEqual([1, 1]);
  });

  it('never starts if its signal has already aborted', () => {
    expect(counting(AbortSignal.abort()).counts).toEqual({ begun: 0, ended: 0 });
  });

  it('ends if its signal aborts during setup, as when a watcher is called synchronously', () => {
    const controller = new AbortController();
    const end = vi.fn();
    const begin = () => {
      controller.abort();
      return end;
    };
    subscription(begin, { signal: controller.signal });
    expect(end).toHaveBeenCalledOnce();
  });

  it('rejects a signal that is not an AbortSignal', () => {
    expect(() => counting({} as AbortSignal)).toThrow(expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }));
  });
});
