/** The game of `player.ts` on a bare MessagePort. */
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';

const other = workerData as MessagePort;
parentPort?.on('message', (hits: number) => other.postMessage(hits));
other.on('message', (left: number) => {
  if (left > 1) other.postMessage(left - 1);
  else parentPort?.postMessage('done');
});
