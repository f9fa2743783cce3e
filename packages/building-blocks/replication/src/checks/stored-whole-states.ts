/** The [whole states](./whole-state.ts) of a member that cannot add them to its snapshots, because all members must agree on those. */
import type { Context } from '@troupe/actors';
import type { OpenStore } from '@troupe/service-kit/internal';
import { plainFromBytes, plainToBytes } from '@troupe/state-machine';
import type { AnyMachine } from './check-messages.ts';
import type { Work } from './fallback.ts';
import { LARGE_VALUE_BYTES_MAX, readLargeValue, writeLargeValue } from './large-value.ts';
import { PostponedSnapshot } from './snapshot-errors.ts';
import { PeriodicCheck, type WholeState, withWholeState } from './whole-state.ts';

interface Stored {
  readonly format: number;
  /** Oldest first. */
  readonly states: readonly (readonly [position: number, whole: WholeState])[];
}

/** The commands since the stable checkpoint. */
export interface Journal {
  /** The position of that checkpoint. */
  readonly start: number;
  /** Returns a separate state that has run those commands, and no reads. */
  replay(): Work<unknown>;
}

const NAME = 'whole-states';
const FORMAT = 1;

/** @internal Checks the checkpoints of a member, and keeps what they omit in its store. */
export class StoredWholeStates {
  readonly #store: OpenStore;
  readonly #machine: AnyMachine;
  readonly #check: PeriodicCheck;
  /** Whether a checkpoint has omitted a part of the running state, which may be a cache. */
  #hasDiffered = false;

  constructor(ctx: Context, store: OpenStore, machine: AnyMachine) {
    this.#store = store;
    this.#machine = machine;
    this.#check = new PeriodicCheck(ctx, machine);
  }

  /** Whether the checkpoints of this state are checked. */
  isDue(state: unknown): boolean {
    return this.#check.isDue(state);
  }

  /**
   * Returns the work that must precede the checkpoint of this state, if there is any. It throws if the checkpoint would lose
   * data. Commands must wait for it, because the checkpoint replaces the log.
   */
  beforeCheckpoint(position: number, state: unknown, journal: Journal): Work<void> | undefined {
    return this.isDue(state) ? this.#check.freeingCopies(this.#keep(position, state, journal)) : undefined;
  }

  /** @throws a PostponedSnapshot if only the log is known to hold all data of this state */
  mustBeStorable(state: unknown): void {
    this.#check.mustBeStorable(state);
  }

  /** Returns the state that was stored for a restored checkpoint, or else the restored one. */
  *complete<State>(position: number, restored: State): Work<State> {
    const [, whole] = this.#read().findLast(([at]) => at === position) ?? [];
    return whole === undefined ? restored : yield* withWholeState(this.#machine, restored, whole);
  }

  *#keep(position: number, state: unknown, journal: Journal): Work<void> {
    if (yield* this.#check.isRepeated(state)) return;
    if (!this.#hasDiffered || !this.#check.hasMemoryForReplay(state)) {
      if (!(yield* this.#check.omitsPartOf(state))) return;
      this.#hasDiffered = true;
    }
    // A replay has no cache of reads, and takes less time than storing the whole state for the sake of such a cache.
    const [, whole] = (yield* this.#check.ofReplay(journal.replay(), (replayed) => replayed)) ?? [];
    if (whole === undefined) return;
    // A restart needs the last one if this checkpoint does not become durable.
    const earlier = this.#read()
      .filter(([at]) => at < position)
      .filter(([at], index, { length }) => at >= journal.start || index === length - 1);
    const data = plainToBytes({ format: FORMAT, states: [...earlier, [position, whole]] } satisfies Stored);
    if (data.length > LARGE_VALUE_BYTES_MAX) this.#check.keepLog(state);
    try {
      writeLargeValue(this.#store(), NAME, data);
    } catch (error) {
      throw new PostponedSnapshot(
        `keeps its log, because it cannot store what its snapshot omits: ${(error as Error).message} Correct snapshot and restore`,
      );
    }
  }

  #read(): Stored['states'] {
    const bytes = readLargeValue(this.#store(), NAME);
    const stored = bytes && (plainFromBytes(bytes) as Stored);
    return stored?.format === FORMAT ? stored.states : [];
  }
}
