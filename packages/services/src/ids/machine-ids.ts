/**
 * Hands out machine numbers for ids, each to one holder at a time: an actor of the system, spawned once, and found by its name.
 * A number comes back when its holder stops, its node ends, or it asks again, as after a restart; then it rests, and those that
 * have rested longest go first: a new generator knows nothing of the ids that another has made in the same millisecond.
 *
 * Who holds what stands in its memory alone. So it belongs on 'main', whose end is the program's: elsewhere it leases nothing.
 *
 * It lives in one system. Where several processes make ids, give each a part of the numbers by `first` and `count`.
 */
import { type Down, defineActor, type Ref, Refusal } from '@troupe/actors';

export interface MachineIdOptions {
  /** The least number to hand out. Default 0. */
  readonly first?: number;
  /** How many there are. Default 1,024: ten bits. */
  readonly count?: number;
  /** How long a number rests. Default 1,000. @units milliseconds */
  readonly rest?: number;
}

export const MACHINE_ID_DEFAULTS = { first: 0, count: 1_024, rest: 1_000 } as const satisfies MachineIdOptions;

interface MachineIdState {
  readonly rest: number;
  /** Those that nobody has, longest at rest first. */
  readonly free: { readonly machine: number; readonly from: number }[];
  readonly held: Map<Ref<unknown>, number>;
  /** Numbers that an earlier incarnation has leased may still be in use. */
  hasForgotten: boolean;
}

export const MachineIds = defineActor(import.meta, 'MachineIds', {
  init(options: MachineIdOptions = {}): MachineIdState {
    const { first, count, rest } = { ...MACHINE_ID_DEFAULTS, ...options };
    for (const [name, value] of Object.entries({ first, count, rest }))
      if (!Number.isSafeInteger(value) || value < 0)
        throw new RangeError(`Expected ${name} of MachineIds to be a whole number from 0 up, got ${value}.`);
    const free = Array.from({ length: count }, (_, index) => ({ machine: first + index, from: 0 }));
    return { rest, free, held: new Map(), hasForgotten: false };
  },
  on: {
    /** A number for the actor that asks. What it had before is given back, also where it is refused. */
    lease(state, _nothing: undefined, ctx): number {
      const holder = ctx.sender;
      if (ctx.node !== 'main' || holder === undefined)
        throw new Refusal(
          `Expected an actor that asks MachineIds on 'main', got ${holder ?? 'somebody else'} asking on '${ctx.node}'. Spawn MachineIds with { node: 'main' }, and lease within a handler.`,
        );
      if (state.hasForgotten)
        throw new Refusal(
          'Expected MachineIds that knows who has which number, got one that was started again. Spawn another, with numbers that this one never had.',
        );
      giveBack(state, holder, ctx.now());
      const [next] = state.free;
      if (next === undefined || next.from > ctx.now())
        throw new Refusal(
          `Expected a machine number that nobody has, got ${state.held.size} held and ${state.free.length} at rest. Give MachineIds a larger count, or ask again later.`,
        );
      state.free.shift();
      state.held.set(holder, next.machine);
      ctx.monitor(holder);
      return next.machine;
    },
    /** Before the holder, who says so, stops. */
    release(state, _nothing: undefined, ctx): void {
      const holder = ctx.sender;
      if (holder === undefined) return;
      ctx.demonitor(holder);
      giveBack(state, holder, ctx.now());
    },
  },
  hooks: {
    restarted(state) {
      state.hasForgotten = true;
    },
  },
  signals: {
    down: (state, { ref }: Down, ctx) => giveBack(state, ref, ctx.now()),
  },
});

function giveBack({ held, free, rest }: MachineIdState, holder: Ref<unknown>, now: number): void {
  const machine = held.get(holder);
  if (machine === undefined) return;
  held.delete(holder);
  free.push({ machine, from: now + rest });
}
