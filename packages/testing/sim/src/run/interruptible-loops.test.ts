import { EventEmitter } from 'node:events';
import { setFlagsFromString } from 'node:v8';
import type { Worker } from 'node:worker_threads';
import { expect, test, vi } from 'vitest';
import { keepLoopsInterruptible } from './interruptible-loops.ts';

vi.mock('node:v8', () => ({ setFlagsFromString: vi.fn() }));

test('on-stack replacement is enabled again when the last worker exits', () => {
  const [first, second] = [new EventEmitter() as Worker, new EventEmitter() as Worker];
  keepLoopsInterruptible(first);
  keepLoopsInterruptible(second);
  first.emit('exit');
  expect(setFlagsFromString).toHaveBeenLastCalledWith('--no-use-osr');
  second.emit('exit');
  expect(setFlagsFromString).toHaveBeenLastCalledWith('--use-osr');
});
