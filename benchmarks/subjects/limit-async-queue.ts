/**
 * The upper bound for async handlers on one thread: an actor calls its handler, and takes its next message when the
 * handler's promise settles. It has no async context, time limits, checks or supervision, and never yields to the event
 * loop.
 */
import { type Bench, timed } from '../harness/outcome.ts';
import { Tally } from '../harness/tally.ts';
import { Burst } from '../workloads/burst.ts';
import { askBench } from '../workloads/round-trips.ts';
import { Queue } from './limit-array-queue.ts';
import type { Subject } from './subject.ts';

export const subjects: readonly Subject[] = [
  {
    name: 'limit:async-queue',
    kind: 'limit',
    note: 'a prototype with only array mailboxes, which awaits an async handler for each message; compare troupe:async',
    suites: { local: { 'ping-pong': pingPong, counting, ask } },
  },
];

class AsyncActor<M> {
  readonly #handler: (message: M) => Promise<void>;
  readonly #mailbox = new Queue<M>(4);
  #isBusy = false;

  constructor(handler: (message: M) => Promise<void>) {
    this.#handler = handler;
  }

  tell(message: M): void {
    this.#mailbox.push(message);
    if (this.#isBusy) return;
    this.#isBusy = true;
    // A handler must not run on its sender's stack.
    void SETTLED.then(this.#next);
  }

  readonly #next = (): void => {
    if (this.#mailbox.isEmpty) this.#isBusy = false;
    else void this.#handler(this.#mailbox.shift()).then(this.#next);
  };
}

const SETTLED = Promise.resolve();

function pingPong(): Bench {
  const tally = new Tally();
  const player = (other: () => AsyncActor<number>) =>
    new AsyncActor<number>(async (left) => {
      tally.handled++;
      if (left === 0) tally.end();
      else other().tell(left - 1);
    });
  const ping: AsyncActor<number> = player(() => pong);
  const pong: AsyncActor<number> = player(() => ping);
  return { run: (count) => tally.time(count, () => pong.tell(count - 1)) };
}

function counting(): Bench {
  let counted = 0;
  const counter = new AsyncActor<number | (() => void)>(async (message) => {
    if (typeof message === 'number') counted++;
    else message();
  });
  const send = (_counter: number, n: number) => counter.tell(n);
  return {
    run(count) {
      const burst = new Burst(count, 1);
      counted = 0;
      const work = async () => {
        for (let hasMore = true; hasMore;) {
          hasMore = burst.slice(send);
          await new Promise<void>((resolve) => counter.tell(resolve));
        }
      };
      return timed(burst.total, work, () => counted);
    },
  };
}

function ask(): Bench {
  const echo = new AsyncActor<{ readonly n: number; readonly reply: (n: number) => void }>(async ({ n, reply }) =>
    reply(n),
  );
  return askBench({ ask: (n) => new Promise((reply) => echo.tell({ n, reply })) }, 1);
}
