/**
 * Finds out whether a table without a total order is deterministic, once a member differs from the others.
 *
 * Members that have run calls in different orders can differ although they are correct, for example in the rounding of a
 * sum. The member therefore replays its own log twice, a while apart. Two different states prove a fault.
 */
import { indicationsOf } from '@troupe/broadcast/internal';
import type { Cancel, ClientHost } from '@troupe/service-kit';
import type { HostedTable } from '../core/table/table-layer.ts';
import { type TableState, writesOf } from '../core/table/table-state.ts';
import { digestOf } from './table-digest.ts';
import { replayUpTo } from './table-replay.ts';

/** Between the replays, so that a clock in seconds has moved. @units milliseconds */
const PAUSE = 1_000;
const TURN_MILLISECONDS = 2;

export class DeterminismCheck {
  hasFailed = false;
  readonly #host: ClientHost;
  readonly #table: HostedTable;
  readonly #state: TableState;
  /** By handler: its calls since the member's start, now and at the last check. */
  readonly #calls = new Map<string, number>();
  #checked = new Map<string, number>();
  #cancel: Cancel | undefined;

  constructor(host: ClientHost, table: HostedTable, state: TableState) {
    this.#host = host;
    this.#table = table;
    this.#state = state;
  }

  onCall(handler: string): void {
    this.#calls.set(handler, (this.#calls.get(handler) ?? 0) + 1);
  }

  /**
   * Correct members can differ permanently, so a check repeats only when the calls of some handler have doubled.
   *
   * @param broadcast the state of the member's broadcast
   */
  onDifference(broadcast: unknown): void {
    const isDue = this.#calls.entries().some(([handler, count]) => count >= 2 * (this.#checked.get(handler) ?? 0));
    const indications = isDue && this.#cancel === undefined ? indicationsOf(broadcast) : undefined;
    if (indications === undefined) return;
    this.#checked = new Map(this.#calls);
    this.#advance(this.#check(writesOf(this.#state), indications));
  }

  stop(): void {
    this.#cancel?.();
  }

  /** Yields the time to wait, if it is not the end of a step. */
  *#check(position: number, indications: Parameters<typeof replayUpTo>[2]): Generator<number | void, void, void> {
    const states = new Set<number>();
    for (const pause of [0, PAUSE]) {
      yield pause;
      const replayed = yield* replayUpTo(position, this.#table, indications);
      if (typeof replayed === 'string') return;
      states.add((yield* digestOf(replayed.state.data)).strict.values);
    }
    this.hasFailed = states.size > 1;
  }

  #advance(work: Generator<number | void, void, void>): void {
    this.#cancel = undefined;
    try {
      const end = this.#host.now() + TURN_MILLISECONDS;
      let step = work.next();
      while (!step.done && step.value === undefined && this.#host.now() < end) step = work.next();
      if (!step.done) this.#cancel = this.#host.after(step.value || 1, () => this.#advance(work));
    } catch {
      // The samples report a state that cannot be stored.
    }
  }
}
