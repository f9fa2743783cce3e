/** Every way of ending actors gives a program the same outcome, on one node and on three. */

import { defineActor, type Ref, type System } from 'troupe';
import { describe, expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { delays, simulateActors } from '../simulate.ts';
import { CLEAN, Ledger, LOSSY, Part, type Tools } from './fixtures/programs.ts';

const LIMIT = 4_000;
const DISCARDED = 'TROUPE_MESSAGES_DISCARDED';

const isTold = (ending: Promise<unknown>): Promise<boolean> =>
  ending.then(
    () => false,
    (error) => error.code === DISCARDED || Promise.reject(error),
  );

const WAYS = {
  stop: (system: System, owner: Ref<unknown>) => isTold(system.stop(owner)),
  close: (system: System) => isTold(system.close()),
  drain: async (system: System) => !(await system.drain()).isComplete,
};

const CELLS = Object.keys(WAYS).flatMap((way) => [0, 2].map((workers) => [way as keyof typeof WAYS, workers] as const));

describe.each([
  ['ends cleanly', CLEAN, { told: false, isWhole: true, isPrompt: true }],
  ['is reported', LOSSY, { told: true }],
])('a program that %s', (_title, programs, expected) => {
  it.each(Object.entries(programs).map(([name, setup], seed) => ({ name, setup, seed })))(
    'with $name',
    async ({ setup, seed }) => {
      // The quick form takes different cells for each program.
      for (let cell = 0; cell < repetitions(CELLS.length); cell++) {
        const [way, workers] = CELLS[(seed + 3 * cell + (cell >> 1)) % CELLS.length] as (typeof CELLS)[number];
        const options = { drainTimeout: LIMIT };
        await simulateActors({ seed, nodes: workers, faults: delays(3), options }, async (system, world) => {
          const nodes = workers === 0 ? ['main'] : ['n1', 'n2', 'main'];
          const ledger = new Ledger();
          const { words } = ledger;
          const owner = await system.spawn(Part, { words }, { node: nodes[0] as string, shutdown: LIMIT });
          let placed = 0;
          const spawn = ((given, more) => {
            const options = { node: nodes[placed++ % nodes.length] as string, ...more };
            const all = { ...given, words };
            return way === 'stop' ? owner.ask.spawn([all, options]) : system.spawn(Part, all, options);
          }) as Tools['spawn'];
          const last = await setup({ nodes, spawn, sleep: (time) => world.sleep(time) });
          Atomics.add(words, 1, last?.() ?? 0);
          const start = world.now;
          const told = await WAYS[way](system, owner);
          const outcome = { told, isWhole: ledger.isWhole, isPrompt: world.now - start < LIMIT / 2 };
          expect(outcome, `${way} with ${workers} workers`).toMatchObject(expected);
        });
      }
    },
  );
});

interface Member {
  now(token: Token): void;
  asleep(token: Token): void;
  later(token: Token): void;
  forking(token: Token): void;
  once(token: Token): void;
  child(node: string): Ref<Member>;
}
interface Token {
  readonly left: number;
  readonly peers: readonly Ref<Member>[];
}
interface State {
  /** The tells that were sent, and those that were handled. */
  readonly counts: Int32Array;
  readonly parent: Ref<Member> | undefined;
}
interface Chooser {
  choose(label: string, n: number): number;
}

const NODES = ['main', 'n1', 'n2'];
const pick = <T>(from: Chooser, list: readonly T[]): T => list[from.choose('pick', list.length)] as T;

function pass({ counts }: State, { left, peers }: Token, ctx: Chooser): void {
  for (let copies = left === 0 ? 0 : pick(ctx, [1, 1, 1, 2]); copies > 0; copies--) {
    Atomics.add(counts, 0, 1);
    pick(ctx, peers).tell[pick(ctx, ['now', 'now', 'asleep', 'later', 'forking'] as const)]({ left: left - 1, peers });
  }
  Atomics.add(counts, 1, 1);
}

const Tree = defineActor(import.meta, 'Tree', {
  init: (state: State) => state,
  hooks: {
    stopped({ counts, parent }, reason) {
      if (parent === undefined || reason.kind !== 'shutdown') return;
      Atomics.add(counts, 0, 1);
      parent.tell.asleep({ left: 0, peers: [] });
    },
  },
  on: {
    async child({ counts }, node: string, ctx): Promise<Ref<Member>> {
      const restart = pick(ctx, ['transient', 'temporary'] as const);
      return (await ctx.spawn(Tree, { counts, parent: ctx.self as never }, { node, restart })) as never;
    },
    now: (state, token: Token, ctx) => pass(state, token, ctx),
    asleep: async (state, token: Token, ctx) => await ctx.sleep(2).then(() => pass(state, token, ctx)),
    later: (state, token: Token, ctx) => ctx.later(() => ctx.sleep(2), { done: () => pass(state, token, ctx) }),
    async forking({ counts }, token: Token, ctx): Promise<void> {
      const child = await ctx.spawn(Tree, { counts, parent: undefined }, { node: pick(ctx, NODES) });
      (child as unknown as Ref<Member>).tell.once(token);
    },
    async once(state, token: Token, ctx) {
      pass(state, token, ctx);
      await ctx.stop();
    },
  },
});

describe.each(['stop', 'close'] as const)('%s of a random tree with a random cascade of tells', (way) => {
  it.each([
    ['handles them all', false],
    ['handles them all or rejects, if a node is killed meanwhile', true],
  ])('%s', async (_title, kills) => {
    for (let seed = 1; seed <= repetitions(24); seed++)
      await simulateActors({ seed, nodes: 2, faults: delays(10) }, async (system, world) => {
        const counts = new Int32Array(new SharedArrayBuffer(8));
        const top = await system.spawn(Tree, { counts, parent: undefined }, { node: pick(world, NODES) });
        const peers = [top as unknown as Ref<Member>];
        for (let left = pick(world, [0, 1, 3, 6]); left > 0; left--)
          peers.push(await pick(world, peers).ask.child(pick(world, NODES)));
        Atomics.add(counts, 0, 1);
        pick(world, peers).tell.now({ left: 6, peers });
        const ending = WAYS[way](system, top);
        if (kills) await world.sleep(pick(world, [0, 0, 5, 20])).then(() => system.kill(pick(world, ['n1', 'n2'])));
        const told = await ending;
        expect(told ? kills : counts[0] === counts[1], `seed ${seed}`).toBe(true);
      });
  });
});
