import { describe, expect, it } from 'vitest';
import { LastByKey } from './last-by-key.ts';
import { MessageQueue, Taken } from './message-queue.ts';

const KIND = 3;
const OTHER = 4;

describe('the last message of each key', () => {
  it('matches a linear search after any moves, prepends and removals', () => {
    const taken = new Taken();
    const steps: ((queue: MessageQueue, n: number) => void)[] = [
      (queue, n) => queue.push(KIND, n % 3, undefined),
      (queue, n) => queue.push(OTHER, n % 3, undefined),
      (queue, n) => queue.unshift(KIND, n % 3, undefined),
      (queue) => queue.size > 0 && queue.shift(taken),
      (queue) => queue.size > 1 && queue.removeAt(1, taken),
      (queue) => queue.size > 2 && queue.removeAt(queue.size - 1, taken),
    ];
    const LENGTH = 6;
    for (let run = 0; run < steps.length ** LENGTH; run++) {
      const queue = new MessageQueue();
      for (let n = 0; n < 3; n++) queue.push(KIND, n, undefined);
      const last = new LastByKey(KIND, (payload: number) => payload);
      for (let step = 0, rest = run; step < LENGTH; step++, rest = Math.floor(rest / steps.length)) {
        steps[rest % steps.length]?.(queue, step);
        // Skip some lookups, to test changes that the index has not seen.
        if (step % 2 === 0) continue;
        const waiting: unknown[] = [];
        for (const { kind, payload } of queue.all()) waiting.push(kind === KIND ? payload : undefined);
        for (const key of [0, 1, 2]) if (last.find(queue, key) !== waiting.lastIndexOf(key)) expect.fail(`run ${run}`);
      }
    }
  });

  it('is found without scanning the queue, and removed messages are forgotten', () => {
    const taken = new Taken();
    const queue = new MessageQueue();
    let calls = 0;
    const last = new LastByKey(KIND, (payload: number) => {
      calls++;
      return payload;
    });
    const [waiting, more] = [1_000, 10_000];
    for (let n = 0; n < waiting; n++) queue.push(KIND, n, undefined);
    for (let n = waiting; n < waiting + more; n++) {
      expect(last.find(queue, n)).toBe(-1);
      queue.removeAt(0, taken);
      queue.push(KIND, n, undefined);
    }
    expect(calls).toBeLessThan(4 * (waiting + more));
    expect(last.find(queue, 0)).toBe(-1);
  });
});
