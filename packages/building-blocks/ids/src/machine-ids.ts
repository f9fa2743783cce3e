/** Leases machine numbers to Snowflake id generators. */
import { type Down, defineActor, type Ref, Refusal } from '@troupe/actors';

/** Options of the `MachineIds` actor. */
export interface MachineIdOptions {
  /**
   * The lowest machine number.
   *
   * @default 0
   */
  readonly first?: number;
  /**
   * How many numbers are available. The default fills 10 bits.
   *
   * @default 1024
   */
  readonly count?: number;
  /**
   * How long a released number stays unavailable.
   *
   * @default 1000
   * @units milliseconds
   */
  readonly rest?: number;
}

/** The default options of `MachineIds`. */
const MACHINE_ID_DEFAULTS = { first: 0, count: 1_024, rest: 1_000 } as const satisfies MachineIdOptions;

interface MachineIdState {
  readonly rest: number;
  /** Numbers that are not leased, in order of release. Each becomes available at the time `from`. */
  readonly free: { readonly machine: number; readonly from: number }[];
  readonly held: Map<Ref<unknown>, number>;
  /** Set after a restart. Numbers leased by an earlier incarnation may still be in use. */
  hasForgotten: boolean;
}

/**
 * An actor that leases each machine number to one actor at a time. Spawn it once per system and pass its ref to
 * `SnowflakeIds`.
 *
 * A number is released when its holder stops, its holder's node goes down, or its holder requests another lease (as
 * after a restart). It is then unavailable for `rest` milliseconds, so that the next holder cannot repeat ids from the
 * same millisecond. The number released longest ago is leased first.
 *
 * Leases are kept only in memory, so the actor must run on `main`, which lives as long as the process. On other nodes
 * it rejects every request. If several processes generate ids, give each its own range with `first` and `count`.
 */
export const MachineIds = defineActor(import.meta, 'MachineIds', {
  init(options: MachineIdOptions = {}): MachineIdState {
    const { first, count, rest } = { ...MACHINE_ID_DEFAULTS, ...options };
    for (const [name, value] of Object.entries({ first, count, rest }))
      if (!Number.isSafeInteger(value) || value < 0)
        throw new RangeError(`Expected ${name} of MachineIds to be a non-negative integer, got ${value}.`);
    const free = Array.from({ length: count }, (_, index) => ({ machine: first + index, from: 0 }));
    return { rest, free, held: new Map(), hasForgotten: false };
  },
  on: {
    /** Leases a number to the calling actor. Its previous number is released, even if no number is available. */
    lease(state, _nothing: undefined, ctx): number {
      const holder = ctx.sender;
      if (ctx.node !== 'main' || holder === undefined)
        throw new Refusal(
          `Cannot lease a machine number to ${holder ?? 'a caller that is not an actor'} from MachineIds on '${ctx.node}'. Spawn MachineIds with { node: 'main' }, and lease within a handler.`,
        );
      if (state.hasForgotten)
        throw new Refusal(
          'MachineIds was restarted and has lost track of its leases. Spawn another with a different range of numbers.',
        );
      giveBack(state, holder, ctx.now());
      const [next] = state.free;
      if (next === undefined || next.from > ctx.now())
        throw new Refusal(
          `No machine number is available: ${state.held.size} leased, ${state.free.length} recently released. Give MachineIds a larger count, or try again later.`,
        );
      state.free.shift();
      state.held.set(holder, next.machine);
      ctx.monitor(holder);
      return next.machine;
    },
    /** Releases the calling actor's number without waiting for that actor to stop. */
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
