/** Runs the Savina programs on two worker threads, with the default placement. The main thread only waits. */
import assert from 'node:assert/strict';
import { createSystem, type System } from 'troupe';
import type { Bench, Outcome } from '../harness/outcome.ts';
import { ACCOUNTS, BUFFER, FIBONACCI, PHILOSOPHERS, QUEENS, transferOf } from '../workloads/savina.ts';
import type { Prepare } from './subject.ts';
import {
  Account,
  Arbitrator,
  BoundedBuffer,
  Collector,
  Consumer,
  fibonacci,
  Master,
  OneWayFibonacci,
  Philosopher,
  Producer,
  Solver,
  Teller,
} from './troupe.savina.actors.ts';

export const savina: Readonly<Record<string, Prepare>> = {
  bank: () => onTwoThreads(bank),
  philosophers: () => onTwoThreads(philosophers),
  'bounded-buffer': () => onTwoThreads(boundedBuffer),
  fibonacci: () => onTwoThreads(oneWayTrees),
  'n-queens': () => onTwoThreads(queens),
};

/** Fibonacci as the other programs are written: with asks. */
export const savinaWithAsks: Readonly<Record<string, Prepare>> = {
  fibonacci: () => onTwoThreads((system) => twoTrees(() => fibonacci(system, FIBONACCI.n))),
};

type Run = Bench['run'];

async function onTwoThreads(prepare: (system: System) => Run | Promise<Run>): Promise<Bench> {
  const system = await createSystem({ nodes: 2, logLevel: 'error', askTimeout: 120_000 });
  return { run: await prepare(system), close: () => system[Symbol.asyncDispose]() };
}

async function bank(system: System): Promise<Run> {
  const accounts = await times(ACCOUNTS, () => system.spawn(Account));
  const teller = await system.spawn(Teller, accounts);
  const expected = accounts.map(() => 0);
  return async (count) => {
    const outcome = await measured(count, () => teller.ask.run(count));
    for (let n = 0; n < count; n++) {
      const { from, to, amount } = transferOf(n);
      expected[from]! -= amount;
      expected[to]! += amount;
    }
    assert.deepEqual(await Promise.all(accounts.map((account) => account.ask.balance())), expected);
    return outcome;
  };
}

async function philosophers(system: System): Promise<Run> {
  const arbitrator = await system.spawn(Arbitrator);
  const table = await times(PHILOSOPHERS, (seat) => system.spawn(Philosopher, { seat, arbitrator }));
  return async (count) => {
    const each = Math.ceil(count / PHILOSOPHERS);
    const before = await arbitrator.ask.meals();
    return await measured(each * PHILOSOPHERS, async () => {
      const totals = await Promise.all(table.map((philosopher) => philosopher.ask.dine(each)));
      return Math.max(...totals) - before;
    });
  };
}

async function boundedBuffer(system: System): Promise<Run> {
  const buffer = await system.spawn(BoundedBuffer);
  const producers = await times(BUFFER.producers, () => system.spawn(Producer, buffer));
  const consumers = await times(BUFFER.consumers, () => system.spawn(Consumer, buffer));
  return (count) => {
    const each = Math.ceil(count / BUFFER.producers);
    return measured(each * BUFFER.producers, async () => {
      const [taken] = await Promise.all([
        Promise.all(consumers.map((consumer) => consumer.ask.consume(each))),
        Promise.all(producers.map((producer) => producer.ask.produce(each))),
      ]);
      assert.equal(total(taken.map(({ sum }) => sum)), (BUFFER.producers * each * (each + 1)) / 2);
      return total(taken.map(({ items }) => items));
    });
  };
}

async function oneWayTrees(system: System): Promise<Run> {
  const parent = await system.spawn(Collector, undefined, { node: 'main' });
  return twoTrees(async () => {
    (await system.spawn(OneWayFibonacci, parent)).tell.compute(FIBONACCI.n);
    return (await parent.ask.take())!;
  });
}

/** A tree whose result is F has F leaves, and so 2F − 1 actors. */
function twoTrees(tree: () => Promise<number>): Run {
  return inRounds(2 * FIBONACCI.actors, async () => total(await times(2, async () => 2 * (await tree()) - 1)));
}

async function queens(system: System): Promise<Run> {
  const master = await system.spawn(Master, await times(QUEENS.workers, () => system.spawn(Solver)));
  return inRounds(QUEENS.solutions, () => master.ask.search());
}

/** Repeats a program whose result must be `expected`. */
function inRounds(expected: number, program: () => Promise<number>): Run {
  return (count) => {
    const rounds = Math.ceil(count / expected);
    return measured(rounds * expected, async () => {
      let sum = 0;
      for (let round = 0; round < rounds; round++) sum += await program();
      return sum;
    });
  };
}

async function measured(sent: number, work: () => Promise<number>): Promise<Outcome> {
  const started = performance.now();
  const handled = await work();
  return { sent, handled, milliseconds: performance.now() - started };
}

function times<T>(length: number, create: (index: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length }, (_, index) => create(index)));
}

function total(numbers: readonly number[]): number {
  return numbers.reduce((a, b) => a + b, 0);
}
