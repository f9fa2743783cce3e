/** A thread that overwrites one key of a tiny table until it is terminated. The stamp determines the value. */
import { parentPort, workerData } from 'node:worker_threads';
import { TableWriter } from './read-table.ts';

const table = new TableWriter(512);
parentPort?.postMessage(table.buffer);
for (let stamp = 1; ; stamp++) table.set('k', workerData, [stamp, 1, `${stamp} `.repeat(stamp % 5)], 0);
