import { describe, expect, it } from 'vitest';
import { MessageQueue, Taken } from './message-queue.ts';

const taken = new Taken();

describe('MessageQueue', () => {
  it('behaves like an array for every short sequence of operations', () => {
    const OPERATIONS = [
      'push',
      'unshift',
      'shift',
      'pop',
      'removeFirst',
      'removeMiddle',
      'removeLast',
      'replace',
    ] as const;
    const LENGTH = 5;
    for (let run = 0; run < OPERATIONS.length ** LENGTH; run++) {
      const queue = new MessageQueue();
      const model: number[] = [];
      // Start with some messages, so that there is something to remove.
      for (let n = 0; n < 3; n++) {
        queue.push(n, n, undefined);
        model.push(n);
      }
      for (let step = 0, rest = run; step < LENGTH; step++, rest = Math.floor(rest / OPERATIONS.length))
        apply(OPERATIONS[rest % OPERATIONS.length] as string, queue, model, 10 + step);
      expect(contents(queue)).toEqual(model);
    }
  });

  it('grows, wraps around, and shrinks after a flood', () => {
    const queue = new MessageQueue();
    const model: number[] = [];
    for (let round = 0; round < 50; round++) {
      for (let n = 0; n < 97; n++) {
        queue.push(n, n, undefined);
        model.push(n);
      }
      for (let n = 0; n < 61; n++) {
        queue.shift(taken);
        expect(taken.payload).toBe(model.shift());
      }
    }
    expect(contents(queue)).toEqual(model);
    while (queue.size > 0) queue.shift(taken);
    queue.push(1, 'after the flood', undefined);
    queue.shift(taken);
    expect(taken.payload).toBe('after the flood');
  });

  it('keeps order and sequence numbers across bursts of any size that replace its ring', () => {
    const queue = new MessageQueue();
    let next = 0;
    for (const size of [100, 1, 70, 128, 129, 3, 700, 600, 1_024, 1_025, 9, 200]) {
      const burst = Array.from({ length: size }, () => next++);
      for (const n of burst) queue.push(n, n, undefined);
      expect([queue.first, contents(queue)]).toEqual([burst[0], burst]);
      const shifted = burst.map(() => {
        queue.shift(taken);
        return taken.payload;
      });
      expect(shifted).toEqual(burst);
    }
  });
});

function apply(operation: string, queue: MessageQueue, model: number[], value: number): void {
  const last = model.length - 1;
  const remove = (at: number): void => {
    if (at < 0 || at > last) return;
    queue.removeAt(at, taken);
    expect([taken.kind, taken.payload]).toEqual([model[at], model[at]]);
    model.splice(at, 1);
  };
  if (operation === 'push') {
    queue.push(value, value, undefined);
    model.push(value);
  } else if (operation === 'unshift') {
    queue.unshift(value, value, undefined);
    model.unshift(value);
  } else if (operation === 'shift') {
    if (last < 0) return;
    queue.shift(taken);
    expect(taken.payload).toBe(model.shift());
  } else if (operation === 'pop') {
    if (last < 0) return;
    queue.pop(taken);
    expect(taken.payload).toBe(model.pop());
  } else if (operation === 'removeFirst') remove(0);
  else if (operation === 'removeMiddle') remove(last >> 1);
  else if (operation === 'removeLast') remove(last);
  else if (last >= 0) {
    queue.replaceAt(last, value, value, undefined);
    model[last] = value;
  }
}

function contents(queue: MessageQueue): unknown[] {
  return Array.from({ length: queue.size }, (_, at) => {
    expect(queue.kindAt(at)).toBe(queue.payloadAt(at));
    return queue.payloadAt(at);
  });
}
