import { parentPort } from 'node:worker_threads';
import { checksum, type Delivery } from '../workloads/payloads.ts';

parentPort?.on('message', (delivery: Delivery) => parentPort?.postMessage(checksum(delivery)));
