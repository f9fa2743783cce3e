import { Worker } from 'node:worker_threads';
import { payloadWorkloads } from '../workloads/payloads.ts';

export const payloads = payloadWorkloads(async () => {
  const worker = new Worker(new URL('./messageport.payloads.worker.ts', import.meta.url));
  const pending: ((reply: string) => void)[] = [];
  worker.on('message', (reply: string) => pending.shift()?.(reply));
  return {
    ask: (delivery) =>
      new Promise((resolve) => {
        pending.push(resolve);
        worker.postMessage(delivery);
      }),
    close: async () => void (await worker.terminate()),
  };
});
