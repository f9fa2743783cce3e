/**
 * A member of a table without a total order may run calls with other code than their origins did.
 *
 * Such members exchange only calls, and any member's state is valid for the calls that it contains. A member that has run
 * missed calls therefore takes the state of one that has not, if the two differ. Until then it holds its replies.
 * `correct-members.ts` carries the state between them.
 *
 * A call is *missed* if it was made before the member's start, or under other source text. The text alone would not show
 * an edit to a helper or a constant. Every restart under load misses calls, so a large table holds its replies only if
 * the text differs.
 */
import type { Context } from '@troupe/actors';
import { isTroupeError, type NodeId } from '@troupe/protocol';
import { markFinal } from '@troupe/protocol/internal';
import { type ClientHost, clientHost, createError } from '@troupe/service-kit';
import type { OpenStore } from '@troupe/service-kit/internal';
import { plainFromBytes, plainToBytes } from '@troupe/state-machine';
import { type TableReply, write } from '../core/table/calls.ts';
import { tableContext } from '../core/table/table-context.ts';
import type { Delivered, HostedTable, TableLayer } from '../core/table/table-layer.ts';
import { restoredTable, type StoredTable, scan, storedForm, writesOf } from '../core/table/table-state.ts';
import { fitsIn } from '../core/table/values.ts';
import { digestOf } from './table-digest.ts';

type TableState = TableLayer['State'];
type Store = NonNullable<ReturnType<OpenStore>>;
/** The sequence number of a state's latest call from each origin. */
type Latest = ReadonlyMap<string, number>;

interface Copy {
  readonly stored: StoredTable;
  readonly latest: Latest;
  readonly score: number;
  /** The replies to the receiver's own calls. */
  readonly replies: Map<number, TableReply>;
}

/**
 * `isOwn` is set by the member's own process. `current` lists members whose calls from before the start it has all run.
 * A release with `next` lowers the score to that, if it is still `score`.
 */
export type MissedRequest =
  | { readonly kind: 'missed-status'; readonly isOwn: boolean }
  | { readonly kind: 'missed-begin' }
  | { readonly kind: 'missed-current'; readonly current: readonly string[] }
  | { readonly kind: 'missed-copy'; readonly to: string; readonly offset: number }
  | { readonly kind: 'missed-offer'; readonly from: string; readonly copy: Uint8Array }
  | { readonly kind: 'missed-end'; readonly isSaved: boolean }
  | { readonly kind: 'missed-release'; readonly score: number; readonly next: number | undefined };

export interface MissedReply {
  readonly score: number;
  readonly writes: number;
  /** If so, it has more calls than `writes`. */
  readonly isReplaying: boolean;
  readonly isHolding: boolean;
  /** Whether a copy of the state takes only a moment. Only the member's own process learns it. */
  readonly isSmall?: boolean;
  readonly isDone?: boolean;
  /** Empty while the state is being serialized, and absent if there will be no copy. */
  readonly page?: Uint8Array;
}

/** As it is stored. */
export interface Missed {
  readonly score: number;
  /** The highest weight of the calls for which replies are held, or 0. */
  readonly hold: number;
}

interface Attempt {
  /** The latest calls when the attempt began. */
  readonly start: Latest;
  /** The calls since then, which the other member's state may lack. */
  readonly calls: Delivered[];
  offer?: { from: string; copy: Uint8Array };
  /** Set once the member has the offered state: what that takes off its score. */
  relief?: number;
}

/** A call under other source text outweighs any number of calls that were merely late. */
const SCORE = { late: 1, edited: 2 ** 26 } as const;
const PAGE_BYTES = 1 << 20;
const SMALL_BYTES = 1 << 19;
/** The time of a call says nothing if it is further in the future than this. @units milliseconds */
const SKEW_MAX = 1_000;
const TURN_MILLISECONDS = 5;
/** A member of a restored system may have no process that corrects it. It holds replies this long. @units milliseconds */
const UNATTENDED_HOLD = 3_000;

export const missedName = (path: readonly string[]): string => ['missed', ...path].join('/');

export function missedIn(store: Store | undefined, name: string): Missed {
  const bytes = store?.get(name);
  return bytes === undefined ? { score: 0, hold: 0 } : (plainFromBytes(bytes) as Missed);
}

export function writeMissed(store: Store | undefined, name: string, missed: Missed): void {
  store?.write({ values: { [name]: plainToBytes(missed) } });
}

export const latestCalls = ({ replies }: TableState): Map<string, number> =>
  new Map(Array.from(replies, ([origin, kept]) => [origin, [...kept.keys()].at(-1) ?? -1]));

/**
 * Returns the calls that follow `theirs`, or undefined if it is before `start` or after `calls` for any origin. Sequence
 * numbers start again when an origin restarts, so a higher one does not mean a later call.
 */
export function callsAfter<Call extends Pick<Delivered, 'from' | 'sequence'>>(
  theirs: Latest,
  start: Latest,
  calls: readonly Call[],
): Call[] | undefined {
  const behind = new Set([...theirs.keys(), ...start.keys()].filter((from) => theirs.get(from) !== start.get(from)));
  const after: Call[] = [];
  for (const call of calls) {
    if (!behind.has(call.from)) after.push(call);
    else if (call.sequence === theirs.get(call.from)) behind.delete(call.from);
  }
  return behind.size === 0 ? after : undefined;
}

export interface MissedSetup {
  readonly ctx: Context;
  readonly table: HostedTable;
  readonly state: TableState;
  readonly store: OpenStore | undefined;
  readonly name: string;
  /** Whether the member has run its next call before. The replay check covers such a call. */
  isReplaying(): boolean;
  onReplaced(): void;
  /** Called when the score has fallen. */
  onConfirmed(): void;
}

/** The member's side. */
export class MissedCalls {
  /** Weighs the missed calls that have produced the member's state. */
  score: number;
  readonly #setup: MissedSetup;
  readonly #host: ClientHost;
  readonly #startedAt: number;
  /** The index of the last checkpoint. The broadcast ignores a second one with the same index. */
  #checkpointAt = 0;
  #attempt: Attempt | undefined;
  /** By the member that has asked. */
  readonly #copies = new Map<string, Generator<void, Uint8Array, void> | Uint8Array>();
  #hold: number;
  #holdsUntil: number;
  /** The further calls of these origins start no hold. They are late only if a clock is wrong. */
  readonly #current = new Set<string>();

  constructor(setup: MissedSetup) {
    const host = clientHost(setup.ctx);
    this.#setup = setup;
    this.#host = host;
    this.#startedAt = Math.floor(host.wall());
    this.#holdsUntil = host.now() + UNATTENDED_HOLD;
    ({ score: this.score, hold: this.#hold } = missedIn(setup.store?.(), setup.name));
  }

  /** Whether replies must wait, because the state may be wrong. */
  get isHolding(): boolean {
    return this.#hold > 0 && this.#host.now() < this.#holdsUntil;
  }

  onCall(delivered: Delivered): void {
    this.#attempt?.calls.push(delivered);
    const weight = this.#setup.isReplaying() ? 0 : this.#weightOf(delivered);
    if (weight === 0) return;
    const holds = this.#isLate(delivered) && !this.#current.has(delivered.from);
    this.#set(this.score + weight, Math.max(this.#hold, holds ? weight : 0));
  }

  /** A restart would fail in the same way. @throws TROUPE_STATE_DIFFERS if the member lacks a call's handler */
  onFailed(error: unknown): void {
    if (!isTroupeError(error, 'TROUPE_UNKNOWN_HANDLER')) return;
    const { log, name: member } = this.#setup.ctx;
    const message = `The member ${member} cannot run a call of its group, and has stopped. ${error.message} Nothing was lost. Start it with the code that made the call, and stop it cleanly once it has caught up.`;
    log.error({ member, problem: message }, 'a member stops, because it lacks a handler');
    throw markFinal(createError('TROUPE_STATE_DIFFERS', message, { member }, error));
  }

  onCheckpoint(): void {
    this.#checkpointAt = this.#setup.state.index ?? 0;
  }

  /** Replaces the state with the offered one. A checkpoint must follow before the next call, or a replay would differ. */
  *beforeCheckpoint(): Generator<void, void, void> {
    const { ctx, table, state, onReplaced } = this.#setup;
    const attempt = this.#attempt;
    if (attempt?.offer === undefined || attempt.relief !== undefined || (state.index ?? 0) <= this.#checkpointAt)
      return;
    const { stored, latest, score, replies } = plainFromBytes(attempt.offer.copy) as Copy;
    const lacking = callsAfter(latest, attempt.start, attempt.calls);
    if (score >= this.score || lacking === undefined || writesOf(stored) + lacking.length !== writesOf(state)) return;
    const next = yield* restoredTable(stored);
    for (const { from, sequence, call, time, seed } of lacking) {
      const reply = write(table, next, call, tableContext(time, seed), true);
      if (from === state.self) replies.set(sequence, reply);
      yield;
    }
    const isEqual = (yield* digestOf(next.data)).values === (yield* digestOf(state.data)).values;
    attempt.relief = this.score - lacking.reduce((sum, call) => sum + this.#weightOf(call), score);
    if (isEqual) return;
    state.data = next.data;
    const own = state.replies.get(state.self);
    for (const [sequence, reply] of replies) if (own?.has(sequence)) own.set(sequence, reply);
    onReplaced();
    ctx.log.warn(
      { member: ctx.name, from: attempt.offer.from },
      'a member differed after it ran calls that it had missed, so it continues from the state of another member',
    );
  }

  answer(request: MissedRequest): MissedReply | undefined {
    const attempt = this.#attempt;
    switch (request.kind) {
      case 'missed-status':
        return request.isOwn ? this.#ownStatus() : this.#status();
      case 'missed-current':
        for (const origin of request.current) this.#current.add(origin);
        return this.#status();
      case 'missed-begin':
        this.#attempt = { start: latestCalls(this.#setup.state), calls: [] };
        return this.#status();
      case 'missed-copy':
        return { ...this.#status(), ...this.#page(request.to, request.offset) };
      case 'missed-offer':
        if (attempt !== undefined) attempt.offer = request;
        return this.#status();
      case 'missed-end': {
        this.#attempt = undefined;
        const relief = request.isSaved ? attempt?.relief : undefined;
        if (relief !== undefined) this.#confirm(this.score - relief);
        return { ...this.#status(), isDone: relief !== undefined };
      }
      case 'missed-release':
        if (request.next !== undefined && request.score === this.score) this.#confirm(request.next);
        else this.#set(this.score, 0);
        return this.#status();
      default:
        return undefined;
    }
  }

  #status(): MissedReply {
    const { state, isReplaying } = this.#setup;
    return { score: this.score, writes: writesOf(state), isReplaying: isReplaying(), isHolding: this.#hold > 0 };
  }

  #ownStatus(): MissedReply {
    this.#holdsUntil = Number.POSITIVE_INFINITY;
    const isSmall = this.score > 0 && fitsIn(this.#setup.state.data, SMALL_BYTES);
    if (!isSmall && this.#hold === SCORE.late) this.#set(this.score, 0);
    return { ...this.#status(), isSmall };
  }

  #weightOf(delivered: Delivered): number {
    const { code } = this.#setup.table;
    if ((delivered.source ?? code) !== code) return SCORE.edited;
    return this.#isLate(delivered) ? SCORE.late : 0;
  }

  #isLate({ time }: Delivered): boolean {
    return time < this.#startedAt || time > this.#host.wall() + SKEW_MAX;
  }

  #confirm(score: number): void {
    this.#set(score, 0);
    this.#setup.onConfirmed();
  }

  #page(to: string, offset: number): Pick<MissedReply, 'isDone' | 'page'> {
    const [{ state }, host] = [this.#setup, this.#host];
    const known = this.#copies.get(to);
    let copy = offset === 0 && known instanceof Uint8Array ? undefined : known;
    if (copy === undefined && offset > 0) return {};
    copy ??= scan(state, copyOf(state, this.score, to as NodeId));
    this.#copies.delete(to);
    for (const end = host.now() + TURN_MILLISECONDS; !(copy instanceof Uint8Array) && host.now() < end; ) {
      try {
        const step: IteratorResult<void, Uint8Array> = copy.next();
        if (step.done) copy = step.value;
      } catch {
        // The samples report a state that cannot be stored.
        return {};
      }
    }
    const page = copy instanceof Uint8Array ? copy.subarray(offset, offset + PAGE_BYTES) : new Uint8Array();
    const isDone = copy instanceof Uint8Array && offset + PAGE_BYTES >= copy.length;
    if (!isDone) this.#copies.set(to, copy);
    return { isDone, page };
  }

  #set(score: number, hold: number): void {
    this.score = score;
    this.#hold = hold;
    try {
      // It precedes the call's result and any checkpoint in the store, and becomes durable with them.
      writeMissed(this.#setup.store?.(), this.#setup.name, { score, hold });
    } catch {
      // The core's next write meets the same failure, and reports it.
    }
  }
}

function* copyOf(state: TableState, score: number, to: NodeId): Generator<void, Uint8Array, void> {
  const stored = yield* storedForm(state);
  const replies = new Map(state.replies.get(to));
  return plainToBytes({ stored, latest: latestCalls(state), score, replies } satisfies Copy);
}
