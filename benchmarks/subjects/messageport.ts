/** Plain Node.js: a worker thread and postMessage, which clones each message. */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { type Bench, timed } from '../harness/outcome.ts';
import { type Message, realistic, small } from '../messages.ts';
import { busyBench } from '../workloads/busy.ts';
import { coldBench } from '../workloads/cold.ts';
import type { RealValue } from '../workloads/real-values.ts';
import { type Echo, realValueWorkloads, roundTripWorkloads } from '../workloads/round-trips.ts';
import { waitsOutcome } from '../workloads/waits.ts';
import { payloads } from './messageport.payloads.ts';
import type { Prepare, Subject } from './subject.ts';

export const subjects: readonly Subject[] = [
  {
    name: 'messageport',
    kind: 'peer',
    note: 'worker.postMessage with structured clone, one call per message; node-start is a bare Worker that posts once',
    suites: {
      spawn: { 'node-start': nodeStart('node-start'), 'node-start-one': nodeStart('node-start-one') },
      payloads,
      threads: {
        'counting-small': () => counting(small),
        'counting-realistic': () => counting(realistic),
        'counting-realistic-cold': () => coldBench(import.meta.url),
        ...roundTripWorkloads(echo),
        ...realValueWorkloads(() => requests((id, value: RealValue) => ({ type: 'fingerprint', id, value }))),
        'ask-1-busy': async () => busyBench(await echo()),
        'timer-under-flood': flooded,
      },
    },
  },
];

export const prepareCold: Prepare = () => counting(realistic);

export interface Take {
  readonly type: 'take';
}
export interface Request {
  readonly type: 'request';
  readonly id: number;
  readonly n: number;
}
export interface Fingerprint {
  readonly type: 'fingerprint';
  readonly id: number;
  readonly value: RealValue;
}
export interface Reply {
  readonly id: number;
  readonly n: number;
}
export interface Sleep {
  readonly type: 'sleep';
  readonly count: number;
}
/**
 * Messages sent between acknowledgements during a flood. Without backpressure, the worker's queue would grow without
 * bound.
 */
const FLOOD = 1_000;

async function start(): Promise<Worker> {
  const worker = new Worker(new URL('./messageport.worker.ts', import.meta.url));
  await once(worker, 'message');
  return worker;
}

async function counting(message: (n: number) => Message): Promise<Bench> {
  const worker = await start();
  return {
    async run(count) {
      let handled = 0;
      const work = async () => {
        for (let i = 0; i < count; i++) worker.postMessage(message(i));
        worker.postMessage({ type: 'take' } satisfies Take);
        const [reply] = (await once(worker, 'message')) as [Reply];
        handled = reply.n;
      };
      return await timed(count, work, () => handled);
    },
    close: () => stop([worker]),
  };
}

async function flooded(): Promise<Bench> {
  const worker = await start();
  return {
    async run(count) {
      let took: Float64Array | undefined;
      let rounds = 0;
      worker.postMessage({ type: 'sleep', count } satisfies Sleep);
      while (took === undefined) {
        for (let i = 0; i < FLOOD; i++) worker.postMessage(small(i));
        worker.postMessage({ type: 'take' } satisfies Take);
        const [reply] = (await once(worker, 'message')) as [Reply | Float64Array];
        if (reply instanceof Float64Array) took = reply;
        else rounds++;
      }
      return waitsOutcome(count, took, rounds > 0);
    },
    close: () => stop([worker]),
  };
}

function echo(): Promise<Echo> {
  return requests((id, n: number) => ({ type: 'request', id, n }));
}

async function requests<Payload>(
  request: (id: number, payload: Payload) => Request | Fingerprint,
): Promise<Echo<Payload>> {
  const worker = await start();
  const pending = new Map<number, (n: number) => void>();
  let last = 0;
  worker.on('message', ({ id, n }: Reply) => {
    const resolve = pending.get(id);
    pending.delete(id);
    resolve?.(n);
  });
  return {
    ask: (payload) =>
      new Promise((resolve) => {
        const id = ++last;
        pending.set(id, resolve);
        worker.postMessage(request(id, payload));
      }),
    close: () => stop([worker]),
  };
}

function nodeStart(name: string) {
  return (): Bench => ({
    async run(count) {
      const started = performance.now();
      const workers = await Promise.all(Array.from({ length: count }, start));
      const milliseconds = performance.now() - started;
      const handled = new Set(workers.map((worker) => worker.threadId)).size;
      await stop(workers);
      return { sent: count, handled, milliseconds, figures: { [name]: milliseconds } };
    },
  });
}

async function stop(workers: readonly Worker[]): Promise<void> {
  await Promise.all(workers.map((worker) => worker.terminate()));
}
