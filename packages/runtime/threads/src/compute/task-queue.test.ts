import { expect, it } from 'vitest';
import { InputDecoder } from './input-stream.ts';
import { TaskQueue } from './task-queue.ts';
import { ClaimedTask, TaskRingReader } from './task-ring.ts';

it.each([0, 100_000, 250_000, 500_000, 1_000_000])('offers every thread a task with %i bytes of input', (length) => {
  const threads = 32;
  const queue = new TaskQueue(threads);
  const call = { url: 'file:///tasks.ts', name: 'echo' };
  const module = queue.moduleOf(call.url);
  const values = Array.from({ length: threads }, (_, index) => String(index).padEnd(length, '.'));
  for (const value of values)
    queue.enqueue(
      queue.create(module, call, Infinity, module.inputs.encode(value), { resolve() {}, reject() {} }),
      true,
    );

  const task = new ClaimedTask();
  for (const [index, value] of values.entries()) {
    const ring = new TaskRingReader(module.ring.memory);
    const ticket = ring.peek();
    expect(ticket).toBeGreaterThan(0);
    expect(ring.claim(ticket, index + 1, task)).toBe(true);
    const { bytes } = queue.offered.get(ticket)!.input ?? { bytes: task.input.subarray(0, task.inputLength) };
    expect(new InputDecoder(module.inputs.memory).decode(bytes, bytes.length, undefined, task.announced)).toBe(value);
  }
});
