import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { expect, it } from 'vitest';
import { keepGenericWrappers } from './generic-wrappers.ts';
import { Word } from './thread-gate.fixture.ts';
import { ThreadGate } from './thread-gate.ts';

keepGenericWrappers();

const FIXTURE = new URL('./thread-gate.fixture.ts', import.meta.url);

/** Starts a thread and waits until it is inside the gate. */
async function inside() {
  const gate = new ThreadGate();
  const words = new Int32Array(new SharedArrayBuffer(3 * Int32Array.BYTES_PER_ELEMENT));
  const worker = new Worker(FIXTURE, { workerData: { memory: gate.memory, words } });
  await Atomics.waitAsync(words, Word.Calls, 0).value;
  return {
    gate,
    worker,
    words,
    letGo: () => {
      Atomics.store(words, Word.MayLeave, 1);
      Atomics.notify(words, Word.MayLeave);
    },
  };
}

it('terminates a thread after its call has returned, and allows no further call', async () => {
  const { gate, worker, words, letGo } = await inside();
  let hasEnded = false;
  const ended = gate.terminate(worker).then(() => {
    hasEnded = true;
  });
  for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setTimeout(resolve, 1));
  expect([hasEnded, gate.close(), words[Word.Left]]).toEqual([false, false, 0]);
  letGo();
  await ended;
  expect([gate.close(), words[Word.Left], words[Word.Calls]]).toEqual([true, 1, 1]);
});

it('blocks a thread that reaches a closed gate until it is terminated', async () => {
  const { gate, worker, words, letGo } = await inside();
  expect(gate.close()).toBe(false);
  letGo();
  await Atomics.waitAsync(words, Word.Left, 0).value;
  expect(gate.close()).toBe(true);
  expect(await gate.terminate(worker)).toBe(1);
  expect(words[Word.Calls]).toBe(1);
});

it('terminates a thread whose call does not return, after the time limit', async () => {
  const { gate, worker, words } = await inside();
  expect(await gate.terminate(worker, 20)).toBe(1);
  expect([gate.close(), words[Word.Left]]).toEqual([false, 0]);
});

it('closeAndWait blocks until the call returns or the time limit passes', async () => {
  const { gate, worker, letGo } = await inside();
  gate.closeAndWait(20);
  expect(gate.close()).toBe(false);
  letGo();
  gate.closeAndWait(60_000);
  expect(gate.close()).toBe(true);
  await gate.terminate(worker);
});

it('listens for process exit only while there are threads', async () => {
  const before = process.listenerCount('exit');
  const threads = [await inside(), await inside()];
  for (const { gate, worker } of threads) gate.closeAtExit(worker);
  expect(process.listenerCount('exit')).toBe(before + 1);
  const exits = threads.map(({ worker }) => once(worker, 'exit'));
  for (const { gate, worker } of threads) await gate.terminate(worker, 0);
  await Promise.all(exits);
  expect(process.listenerCount('exit')).toBe(before);
});
