import { setTimeout as wait } from 'node:timers/promises';
import { parentPort } from 'node:worker_threads';
import type { Message } from '../messages.ts';
import { fingerprint } from '../workloads/real-values.ts';
import { timeWaits } from '../workloads/waits.ts';
import type { Fingerprint, Reply, Request, Sleep, Take } from './messageport.ts';

let count = 0;
parentPort?.on('message', (message: Message | Take | Request | Fingerprint | Sleep) => {
  if (message.type === 'request') {
    parentPort?.postMessage({ id: message.id, n: message.n } satisfies Reply);
  } else if (message.type === 'fingerprint') {
    parentPort?.postMessage({ id: message.id, n: fingerprint(message.value) } satisfies Reply);
  } else if (message.type === 'take') {
    parentPort?.postMessage({ id: 0, n: count } satisfies Reply);
    count = 0;
  } else if (message.type === 'sleep') {
    void timeWaits(message.count, () => wait(1)).then((took) => parentPort?.postMessage(took));
  } else {
    count++;
  }
});
parentPort?.postMessage({ id: 0, n: 0 } satisfies Reply);
