import { getEventListeners } from 'node:events';
import { describe, expect, it, vi } from 'vitest';
import { withinLimits } from './limited-call.ts';

function setUp() {
  const timers = new Set<() => void>();
  const after = (_delay: number, fire: () => void) => {
    timers.add(fire);
    return () => void timers.delete(fire);
  };
  const controller = new AbortController();
  const run = (work: () => Promise<string>) =>
    withinLimits({ after }, 10, controller.signal, work, (reason) => new Error(reason));
  const leftovers = () => timers.size + getEventListeners(controller.signal, 'abort').length;
  return { timers, controller, run, leftovers };
}

const never = () => new Promise<string>(() => {});

describe('withinLimits', () => {
  it('does not start the work if the signal has already aborted', async () => {
    const { controller, run } = setUp();
    const work = vi.fn(never);
    controller.abort();
    await expect(run(work)).rejects.toThrow('cancelled');
    expect(work).not.toHaveBeenCalled();
  });

  it.each(['cancelled', 'timeout'])('gives up with the reason %s, and leaves no timer or listener', async (reason) => {
    const { timers, controller, run, leftovers } = setUp();
    const running = run(never);
    expect(leftovers()).toBe(2);
    if (reason === 'cancelled') controller.abort();
    else for (const fire of timers) fire();
    await expect(running).rejects.toThrow(reason);
    expect(leftovers()).toBe(0);
  });

  it('returns the result of work that finished just before the signal aborted', async () => {
    const { controller, run, leftovers } = setUp();
    const running = run(async () => 'done');
    controller.abort();
    expect(await running).toBe('done');
    expect(leftovers()).toBe(0);
  });
});
