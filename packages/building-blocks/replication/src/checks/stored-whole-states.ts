/** The [whole states](./whole-state.ts) of a member that cannot add them to its snapshots, because all members must agree on those. */
import type { Context } from '@troupe/actors';
import { clientHost } from '@troupe/service-kit';
import type { OpenStore } from '@troupe/service-kit/internal';
import { plainFromBytes, plainToBytes } from '@troupe/state-machine';
import type { ScanQueue } from '@troupe/state-machine/internal';
import type { AnyMachine } from './check-messages.ts';
import type { Work } from './fallback.ts';
import { readLargeValue, writeLargeValue } from './large-value.ts';
import { NEEDS_REPLAY, PeriodicCheck, type WholeState, withWholeState } from './whole-state.ts';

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
  readonly #scans: ScanQueue;
  readonly #check: PeriodicCheck;
  /** The check of a large state, which ends after its checkpoint. */
  #pending: Work<void> | undefined;
  /** Whether the last checkpoint may omit something that no stored state has. */
  #hasSkipped = false;
  /** The size of the last checkpoint. */
  #bytes = 0;
  #running: Work<void> | undefined;

  constructor(ctx: Context, store: OpenStore, machine: AnyMachine, scans: ScanQueue) {
    this.#ctx = ctx;
    this.#store = store;
    this.#machine = machine;
    this.#scans = scans;
    this.#check = new PeriodicCheck(ctx, machine, ALWAYS_CHECKED_BYTES);
  }

  /**
   * Returns the work that must precede the checkpoint of this state, if there is any. It throws if the checkpoint would lose data.
   *
   * @param isStopping a stop has its own check, so only a checkpoint that is known to be incomplete needs this one
   * @param replay returns the work that gives a separate state at this position, without the effects of reads
   */
  beforeCheckpoint(
    position: number,
    state: unknown,
    isStopping: boolean,
    replay: () => Work<unknown>,
  ): Work<void> | undefined {
    if (!this.#check.isDue(state)) return undefined;
    const isSkipped = this.#pending !== undefined || (isStopping && this.#read().length === 0);
    if (this.#check.isIncomplete || !isSkipped) return this.#keep(position, state, isStopping, replay);
    this.#hasSkipped = true;
    return undefined;
  }

  /** Call it when the machine has given a snapshot, or has failed to. */
  onSnapshot(bytes: number): void {
    this.#bytes = bytes;
    if (this.#pending !== undefined && this.#pending !== this.#running) this.#continue((this.#running = this.#pending));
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

  stop(): void {
    this.#pending = undefined;
  }

  *#keep(position: number, state: unknown, isStopping: boolean, replay: () => Work<unknown>): Work<void> {
    // A replay would begin at a checkpoint whose omitted data only the running state has.
    const mustWait = this.#check.isIncomplete && (this.#pending !== undefined || this.#hasSkipped);
    this.#pending = undefined;
    this.#hasSkipped = false;
    const whole = yield* this.#check.ofState(state, mustWait || isStopping);
    if (whole !== NEEDS_REPLAY) this.#write(position, whole);
    else if (!this.#check.isSlow || mustWait || isStopping) yield* this.#keepReplayed(position, replay());
    else this.#pending = this.#keepReplayed(position, replay(), this.#scans);
  }

  *#keepReplayed(position: number, replay: Work<unknown>, scans?: ScanQueue): Work<void> {
    const [, whole] = (yield* this.#check.ofReplay(replay, (state) => state, this.#bytes, scans)) ?? [];
    this.#write(position, whole);
  }

  #continue(work: Work<void>): void {
    clientHost(this.#ctx).after(1, () => {
      try {
        if (this.#pending === work && !work.next().done) return this.#continue(work);
      } catch {
        // The next checkpoint fails in the same way, and reports it.
      }
      work.return();
      if (this.#pending === work) this.#pending = undefined;
    });
  }

  #write(position: number, whole: WholeState | undefined): void {
    if (whole === undefined) return;
    const states = [...this.#read().slice(-1), [position, whole] as const];
    try {
      writeLargeValue(this.#store(), NAME, plainToBytes({ format: FORMAT, states } satisfies Stored));
    } catch {
      // The core's next write meets the same failure of the disk, and reports it.
    }
  }

  #read(): Stored['states'] {
    const bytes = readLargeValue(this.#store(), NAME);
    const stored = bytes && (plainFromBytes(bytes) as Stored);
    return stored?.format === FORMAT ? stored.states : [];
  }
}
