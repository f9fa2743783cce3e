/** The game of `player.ts` on a bare MessagePort. */
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import type { Ball } from './player.ts';

const other = workerData as MessagePort;
parentPort?.on('message', (ball: Ball) => other.postMessage(ball));
other.on('message', ({ id, left }: Ball) => {
  if (left > 1) other.postMessage({ id, left: left - 1 });
  else parentPort?.postMessage('done');
});
