/** The [whole states](./whole-state.ts) of a member that cannot add them to its snapshots, because all members must agree on those. */
import type { Context } from '@troupe/actors';
import type { OpenStore } from '@troupe/service-kit/internal';
import { atOnce, plainFromBytes, plainToBytes } from '@troupe/state-machine';
import type { AnyMachine } from './check-messages.ts';
import type { Work } from './fallback.ts';
import { readLargeValue, writeLargeValue } from './large-value.ts';
import { PostponedSnapshot } from './state-samples.ts';
import { PeriodicCheck, type WholeState, withWholeState } from './whole-state.ts';

interface Stored {
  readonly format: number;
  /** The last two, because the snapshot of the later one may not be durable. */
  readonly states: readonly (readonly [position: number, whole: WholeState])[];
}

const NAME = 'whole-states';
const FORMAT = 1;
/** Checkpoints are frequent, and calls wait for them. */
const ALWAYS_CHECKED_BYTES = 16 << 10;

/** @internal Checks the checkpoints of a member, and keeps what they omit in its store. */
export class StoredWholeStates {
  readonly #ctx: Context;
  readonly #store: OpenStore;
  readonly #machine: AnyMachine;
  readonly #check: PeriodicCheck;

  constructor(ctx: Context, store: OpenStore, machine: AnyMachine) {
    this.#ctx = ctx;
    this.#store = store;
    this.#machine = machine;
    this.#check = new PeriodicCheck(ctx, machine, ALWAYS_CHECKED_BYTES);
  }

  /**
   * Returns the work that must precede the checkpoint of this state, if there is any.
   *
   * @param isStopping a stop has its own check, so only a checkpoint that is known to be incomplete needs this one
   */
  beforeCheckpoint(position: number, state: unknown, isStopping: boolean): Work<void> | undefined {
    return this.#check.isDue(state) ? this.#keep(position, state, isStopping) : undefined;
  }

  *#keep(position: number, state: unknown, isStopping: boolean): Work<void> {
    try {
      if (isStopping && this.#read().length === 0) return;
      const whole = yield* this.#check.wholeStateFor(state);
      if (whole === undefined) return;
      const states = [...this.#read().slice(-1), [position, whole] as const];
      writeLargeValue(this.#store(), NAME, plainToBytes({ format: FORMAT, states } satisfies Stored));
    } catch (error) {
      // The core's next write meets the same failure of the disk, and reports it.
      if (!(error instanceof PostponedSnapshot)) return;
      const { log, name: member } = this.#ctx;
      log.error({ member }, 'a member cannot keep the data that its checkpoints omit');
    }
  }

  /** Returns the state that was stored for a restored checkpoint, or else the restored one. */
  complete<State>(position: number, restored: State): State {
    const [, whole] = this.#read().findLast(([at]) => at === position) ?? [];
    return whole === undefined ? restored : atOnce(withWholeState(this.#machine, restored, whole));
  }

  #read(): Stored['states'] {
    const bytes = readLargeValue(this.#store(), NAME);
    const stored = bytes && (plainFromBytes(bytes) as Stored);
    return stored?.format === FORMAT ? stored.states : [];
  }
}
