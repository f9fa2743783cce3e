/**
 * Effect has no actors outside its cluster package, so this uses the idiomatic equivalent: a fiber that loops over an
 * unbounded queue. `takeAll` is its fastest way to receive.
 */
import { Effect, Fiber, Queue } from 'effect';
import { idleActorBytes } from '../harness/heap.ts';
import { type Bench, timed } from '../harness/outcome.ts';
import { Tally } from '../harness/tally.ts';
import { type Small, small } from '../messages.ts';
import { BigGame, type BigMessage } from '../workloads/big.ts';
import { Burst } from '../workloads/burst.ts';
import { localSuites, RING_ACTORS } from '../workloads/local.ts';
import { askBench } from '../workloads/round-trips.ts';
import type { Subject } from './subject.ts';

export const subjects: readonly Subject[] = [
  {
    name: 'effect',
    kind: 'peer',
    note: 'a fiber that reads an unbounded Queue with takeAll; messages are sent with offerUnsafe and not copied',
    suites: localSuites({ pingPong, counting, threadRing, big, ask, create, idle }),
  },
];

interface Actor<M> {
  readonly mailbox: Queue.Queue<M>;
  readonly fiber: Fiber.Fiber<never>;
}

/** @param yields Whether to yield after each batch even if more messages are queued. Endless loops must do so. */
function spawn<M>(receive: (message: M) => void, yields = false): Actor<M> {
  const mailbox = Effect.runSync(Queue.unbounded<M>());
  const turn = Effect.flatMap(Queue.takeAll(mailbox), (messages) =>
    Effect.sync(() => {
      for (const message of messages) receive(message);
    }),
  );
  return { mailbox, fiber: Effect.runFork(Effect.forever(turn, { disableYield: !yields })) };
}

function tell<M>(actor: Actor<M>, message: M): void {
  Queue.offerUnsafe(actor.mailbox as Queue.Enqueue<M>, message as never);
}

function pingPong(): Bench {
  interface Ball {
    readonly left: number;
    readonly sender: Actor<Ball>;
  }
  const tally = new Tally();
  const play = (self: () => Actor<Ball>) => (message: Ball) => {
    tally.handled++;
    if (message.left === 0) tally.end();
    else tell(message.sender, { left: message.left - 1, sender: self() });
  };
  const ping: Actor<Ball> = spawn(play(() => ping));
  const pong: Actor<Ball> = spawn(play(() => pong));
  return { run: (count) => tally.time(count, () => tell(pong, { left: count - 1, sender: ping })) };
}

function counting(actors: number): Bench {
  interface Get {
    readonly type: 'get';
    readonly reply: (count: number) => void;
  }
  const counters = Array.from({ length: actors }, () => {
    let state = 0;
    return spawn<Small | Get>((message) => {
      if (message.type === 'inc') {
        state++;
      } else {
        message.reply(state);
        state = 0;
      }
    });
  });
  return {
    async run(count) {
      const burst = new Burst(count, actors);
      const { promise, resolve } = Promise.withResolvers<number[]>();
      const get = (counter: Actor<Small | Get>) =>
        new Promise<number>((reply) => tell(counter, { type: 'get', reply }));
      const send = (counter: number, n: number) => tell(counters[counter]!, small(n));
      const producer: Actor<'more'> = spawn(() => {
        if (burst.slice(send)) tell(producer, 'more');
        else resolve(Promise.all(counters.map(get)));
      }, true);
      let handled = 0;
      const work = async () => {
        tell(producer, 'more');
        for (const counted of await promise) handled += counted;
      };
      const outcome = await timed(burst.total, work, () => handled);
      await Effect.runPromise(Fiber.interrupt(producer.fiber));
      return outcome;
    },
  };
}

function threadRing(): Bench {
  interface Token {
    readonly left: number;
  }
  const tally = new Tally();
  const actors = Array.from(
    { length: RING_ACTORS },
    (_, i): Actor<Token> =>
      spawn((message) => {
        tally.handled++;
        if (message.left === 0) tally.end();
        else tell(actors[(i + 1) % RING_ACTORS]!, { left: message.left - 1 });
      }),
  );
  return { run: (count) => tally.time(count, () => tell(actors[0]!, { left: count - 1 })) };
}

function big(): Bench {
  const game = new BigGame((to, message) => tell(actors[to]!, message));
  const actors = game.players().map((player) => spawn<BigMessage>((message) => player.receive(message)));
  return game;
}

function ask(): Bench {
  const echo = spawn<{ readonly n: number; readonly reply: (n: number) => void }>(({ n, reply }) => reply(n));
  return askBench({ ask: (n) => new Promise((reply) => tell(echo, { n, reply })) }, 1);
}

/** Each fiber exits after handling its message. */
function create(): Bench {
  const tally = new Tally();
  return {
    run: (count) =>
      tally.time(count, () => {
        for (let i = 0; i < count; i++) {
          const mailbox = Effect.runSync(Queue.unbounded<Small>());
          const handle = () => {
            if (++tally.handled === count) tally.end();
          };
          Effect.runFork(Effect.map(Queue.take(mailbox), handle));
          Queue.offerUnsafe(mailbox, small(i));
        }
      }),
  };
}

function idle(): Bench {
  return idleActorBytes<Actor<Small>>({
    create(index) {
      const state = { n: index };
      return spawn<Small>((message) => {
        state.n += message.n;
      });
    },
    alive: (actor) => actor.fiber.pollUnsafe() === undefined,
    stop: (actors) => Effect.runPromise(Fiber.interruptAll(actors.map((actor) => actor.fiber))),
  });
}
