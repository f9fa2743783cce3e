/** The actors of the `savina` suite. They use only the public API, with default options. */
import { type Context, defineActor, type Ref, type RefOf } from 'troupe';
import { BUFFER, PHILOSOPHERS, QUEENS, TRANSFERS_IN_FLIGHT, transferOf } from '../workloads/savina.ts';

// Bank transactions

interface Transfer {
  readonly to: Ref<{ deposit(amount: number): void }>;
  readonly amount: number;
}

export const Account = defineActor(import.meta, 'Account', {
  init: () => ({ balance: 0 }),
  on: {
    async transfer(state, { to, amount }: Transfer) {
      state.balance -= amount;
      await to.ask.deposit(amount);
    },
    deposit(state, amount: number) {
      state.balance += amount;
    },
    balance: (state) => state.balance,
  },
});

type AccountRef = Ref<{ transfer(transfer: Transfer): Promise<void>; deposit(amount: number): void }>;

export const Teller = defineActor(import.meta, 'Teller', {
  init: (accounts: readonly AccountRef[]) => ({ accounts }),
  on: {
    async run({ accounts }, count: number) {
      let [started, completed] = [0, 0];
      const work = async (): Promise<void> => {
        while (started < count) {
          const { from, to, amount } = transferOf(started++);
          await accounts[from]!.ask.transfer({ to: accounts[to]!, amount });
          completed++;
        }
      };
      await Promise.all(Array.from({ length: TRANSFERS_IN_FLIGHT }, work));
      return completed;
    },
  },
});

// Dining philosophers

export const Arbitrator = defineActor(import.meta, 'Arbitrator', {
  init: () => ({ holders: new Array<number>(PHILOSOPHERS).fill(-1), meals: 0 }),
  on: {
    take({ holders }, seat: number) {
      const right = (seat + 1) % PHILOSOPHERS;
      if (holders[seat] !== -1 || holders[right] !== -1) return false;
      holders[seat] = holders[right] = seat;
      return true;
    },
    release(state, seat: number) {
      const { holders } = state;
      const right = (seat + 1) % PHILOSOPHERS;
      if (holders[seat] === seat && holders[right] === seat) state.meals++;
      holders[seat] = holders[right] = -1;
    },
    meals: (state) => state.meals,
  },
});

export const Philosopher = defineActor(import.meta, 'Philosopher', {
  init: (setup: { seat: number; arbitrator: RefOf<typeof Arbitrator> }) => setup,
  on: {
    /** Returns the number of meals that the arbitrator has counted by the end. */
    async dine({ seat, arbitrator }, meals: number) {
      for (let eaten = 0; eaten < meals;) {
        if (!(await arbitrator.ask.take(seat))) continue;
        eaten++;
        arbitrator.tell.release(seat);
      }
      return await arbitrator.ask.meals();
    },
  },
});

// Bounded buffer

export const BoundedBuffer = defineActor(import.meta, 'BoundedBuffer', {
  init: () => ({ items: [] as number[] }),
  on: {
    put({ items }, item: number, ctx) {
      if (items.length === BUFFER.capacity) ctx.stash();
      else if (items.push(item) === 1) ctx.unstashAll();
    },
    take({ items }, _none: undefined, ctx) {
      if (items.length === 0) ctx.stash();
      else if (items.length === BUFFER.capacity) ctx.unstashAll();
      return items.shift();
    },
  },
});

export const Producer = defineActor(import.meta, 'Producer', {
  init: (buffer: RefOf<typeof BoundedBuffer>) => ({ buffer }),
  on: {
    async produce({ buffer }, count: number) {
      for (let item = 1; item <= count; item++) await buffer.ask.put(item);
    },
  },
});

export const Consumer = defineActor(import.meta, 'Consumer', {
  init: (buffer: RefOf<typeof BoundedBuffer>) => ({ buffer }),
  on: {
    async consume({ buffer }, count: number) {
      const taken = { items: 0, sum: 0 };
      for (; taken.items < count; taken.items++) taken.sum += (await buffer.ask.take())!;
      return taken;
    },
  },
});

// Fibonacci with one-way messages, as in Savina and in plain Erlang

type Parent = Ref<{ result(value: number): void }>;

export const OneWayFibonacci = defineActor(import.meta, 'OneWayFibonacci', {
  init: (parent: Parent) => ({ parent, first: 0 }),
  on: {
    compute({ parent }, n: number, ctx): void {
      if (n <= 2) {
        parent.tell.result(1);
        return void ctx.stop();
      }
      // Erlang's `spawn` does not wait for the child either.
      for (const part of [n - 1, n - 2])
        void ctx.spawn(OneWayFibonacci, ctx.self as Parent).then((child) => child.tell.compute(part));
    },
    result(state, value: number, ctx): void {
      if (state.first === 0) state.first = value;
      else {
        state.parent.tell.result(state.first + value);
        void ctx.stop();
      }
    },
  },
});

/** Receives the result of a tree, and holds `take` until then. */
export const Collector = defineActor(import.meta, 'Collector', {
  init: () => ({ results: [] as number[] }),
  on: {
    result({ results }, value: number, ctx) {
      results.push(value);
      ctx.unstashAll();
    },
    take({ results }, _none: undefined, ctx) {
      if (results.length === 0) ctx.stash();
      return results.shift();
    },
  },
});

// Fibonacci with asks, as with gen_server

export const Fibonacci = defineActor(import.meta, 'Fibonacci', {
  init: () => ({}),
  on: {
    async compute(_state, n: number, ctx): Promise<number> {
      if (n <= 2) return 1;
      const [a, b] = await Promise.all([fibonacci(ctx, n - 1), fibonacci(ctx, n - 2)]);
      return a + b;
    },
  },
});

export async function fibonacci(parent: Pick<Context, 'spawn'>, n: number): Promise<number> {
  await using child = await parent.spawn(Fibonacci);
  return await child.ask.compute(n);
}

// N-queens. A board lists the column of the queen in each row so far.

export const Solver = defineActor(import.meta, 'Solver', {
  init: () => ({}),
  on: {
    extend(_state, board: number[]) {
      const boards: number[][] = [];
      for (let column = 0; column < QUEENS.size; column++) if (isSafe(board, column)) boards.push([...board, column]);
      return boards;
    },
    solve: (_state, board: number[]) => countSolutions(board),
  },
});

export const Master = defineActor(import.meta, 'Master', {
  init: (solvers: readonly RefOf<typeof Solver>[]) => ({ solvers }),
  on: {
    async search({ solvers }) {
      let turn = 0;
      const search = async (board: number[]): Promise<number> => {
        const solver = solvers[turn++ % solvers.length]!;
        if (board.length === QUEENS.splitRows) return await solver.ask.solve(board);
        const counts = await Promise.all((await solver.ask.extend(board)).map(search));
        return counts.reduce((a, b) => a + b, 0);
      };
      return await search([]);
    },
  },
});

function countSolutions(board: number[]): number {
  if (board.length === QUEENS.size) return 1;
  let solutions = 0;
  for (let column = 0; column < QUEENS.size; column++) {
    if (!isSafe(board, column)) continue;
    board.push(column);
    solutions += countSolutions(board);
    board.pop();
  }
  return solutions;
}

function isSafe(board: readonly number[], column: number): boolean {
  for (let distance = 1; distance <= board.length; distance++) {
    const other = board[board.length - distance]!;
    if (other === column || Math.abs(other - column) === distance) return false;
  }
  return true;
}
