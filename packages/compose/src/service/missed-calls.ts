/**
 * Corrects a member of a table without a total order that may have run calls with other code than their origins did.
 *
 * Such members exchange only calls, and correct ones can differ, for example in the rounding of a sum. A difference
 * therefore cannot stop a member. But any member's state is valid for the calls that it contains. A member that has run
 * missed calls, and then differs, takes the state of a member that has not.
 *
 * A call is *missed* if it was made before the member's start, or under other source text. The text alone would not show
 * an edit to a helper or a constant.
 */
import type { Context } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import { markFinal } from '@troupe/protocol/internal';
import { askCheck, type CheckedMember, type Reconcile, type StartedMembers } from '@troupe/replication/internal';
import { type ClientHost, clientHost, createError } from '@troupe/service-kit';
import type { OpenStore } from '@troupe/service-kit/internal';
import { plainFromBytes, plainToBytes } from '@troupe/state-machine';
import { SAVE } from '../core/handlers.ts';
import { write } from '../core/table/calls.ts';
import { tableContext } from '../core/table/table-context.ts';
import { BARRIER, type Delivered, type HostedTable, type TableLayer } from '../core/table/table-layer.ts';
import { restoredTable, type StoredTable, scan, storedForm, writesOf } from '../core/table/table-state.ts';

type TableState = TableLayer['State'];
type Store = NonNullable<ReturnType<OpenStore>>;
/** The sequence number of a state's latest call from each origin. */
type Latest = ReadonlyMap<string, number>;
type Copy = readonly [StoredTable, Latest];

/** `missed` is the score in the sample on which the request rests. */
export type MissedRequest =
  | { readonly kind: 'missed-begin' }
  | { readonly kind: 'missed-copy'; readonly missed: number; readonly to: string; readonly offset: number }
  | { readonly kind: 'missed-offer'; readonly from: string; readonly copy: Uint8Array }
  | { readonly kind: 'missed-end'; readonly missed: number; readonly isEqual: boolean; readonly isSaved: boolean };

interface MissedReply {
  readonly kind: 'missed';
  readonly isDone: boolean;
  /** Empty while the state is being serialized, and absent if there will be no copy. */
  readonly page?: Uint8Array;
}

interface Attempt {
  /** The latest calls when the attempt began. */
  readonly start: Latest;
  /** The calls since then, which the other member's state may lack. */
  readonly calls: Delivered[];
  offer?: { from: string; copy: Uint8Array };
  isReplaced?: true;
}

/** A call under other source text outweighs any number of calls that were merely late. */
const SCORE = { late: 1, edited: 2 ** 26 } as const;
const PAGE_BYTES = 1 << 20;
const TURN_MILLISECONDS = 5;
const ASK = { timeout: 10_000 } as const;

export const missedName = (path: readonly string[]): string => ['missed', ...path].join('/');

export function missedIn(store: Store | undefined, name: string): number {
  const bytes = store?.get(name);
  return bytes === undefined ? 0 : (plainFromBytes(bytes) as number);
}

export function writeMissed(store: Store | undefined, name: string, score: number): void {
  store?.write({ values: { [name]: plainToBytes(score) } });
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
  onReplaced(): void;
  /** Called when the score has returned to 0. */
  onCleared(): void;
}

/** The member's side. */
export class MissedCalls {
  /** Weighs the missed calls since the member's state was last confirmed. */
  score: number;
  readonly #setup: MissedSetup;
  readonly #startedAt: number;
  /** The index of the last checkpoint. The broadcast ignores a second one with the same index. */
  #checkpointAt = 0;
  #attempt: Attempt | undefined;
  /** By the member that has asked. */
  readonly #copies = new Map<string, Generator<void, Uint8Array, void> | Uint8Array>();

  constructor(setup: MissedSetup) {
    this.#setup = setup;
    this.#startedAt = Math.floor(clientHost(setup.ctx).wall());
    this.score = missedIn(setup.store?.(), setup.name);
  }

  /** @param isReplay whether the member has run the call before. The replay check covers such a call. */
  onCall(delivered: Delivered, isReplay: boolean): void {
    const { code } = this.#setup.table;
    const { time, source = code } = delivered;
    this.#attempt?.calls.push(delivered);
    if (isReplay || (source === code && time >= this.#startedAt)) return;
    this.#setScore(this.score + (source === code ? SCORE.late : SCORE.edited));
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
    if (attempt?.offer === undefined || attempt.isReplaced || (state.index ?? 0) <= this.#checkpointAt) return;
    const [stored, theirs] = plainFromBytes(attempt.offer.copy) as Copy;
    const lacking = callsAfter(theirs, attempt.start, attempt.calls);
    if (lacking === undefined || writesOf(stored) + lacking.length !== writesOf(state)) return;
    const next = yield* restoredTable(stored);
    for (const { call, time, seed } of lacking) yield void write(table, next, call, tableContext(time, seed), true);
    state.data = next.data;
    attempt.isReplaced = true;
    onReplaced();
    ctx.log.warn(
      { member: ctx.name, from: attempt.offer.from },
      'a member differed after it ran calls that it had missed, so it continues from the state of another member',
    );
  }

  answer(request: MissedRequest): MissedReply | undefined {
    const attempt = this.#attempt;
    switch (request.kind) {
      case 'missed-begin':
        this.#attempt = { start: latestCalls(this.#setup.state), calls: [] };
        return { kind: 'missed', isDone: true };
      case 'missed-copy':
        return this.score > request.missed ? { kind: 'missed', isDone: false } : this.#page(request.to, request.offset);
      case 'missed-offer':
        if (attempt !== undefined) attempt.offer = request;
        return { kind: 'missed', isDone: true };
      case 'missed-end': {
        this.#attempt = undefined;
        const isDone = request.isEqual || (request.isSaved && attempt?.isReplaced === true);
        if (isDone && this.score === request.missed) {
          this.#setScore(0);
          this.#setup.onCleared();
        }
        return { kind: 'missed', isDone };
      }
      default:
        return undefined;
    }
  }

  #page(to: string, offset: number): MissedReply {
    const { ctx, state } = this.#setup;
    const host = clientHost(ctx);
    const known = this.#copies.get(to);
    let copy = offset === 0 && known instanceof Uint8Array ? undefined : known;
    if (copy === undefined && offset > 0) return { kind: 'missed', isDone: false };
    copy ??= scan(state, copyOf(state));
    this.#copies.delete(to);
    for (const end = host.now() + TURN_MILLISECONDS; !(copy instanceof Uint8Array) && host.now() < end; ) {
      try {
        const step: IteratorResult<void, Uint8Array> = copy.next();
        if (step.done) copy = step.value;
      } catch {
        // The samples report a state that cannot be stored.
        return { kind: 'missed', isDone: false };
      }
    }
    const page = copy instanceof Uint8Array ? copy.subarray(offset, offset + PAGE_BYTES) : new Uint8Array();
    const isDone = copy instanceof Uint8Array && offset + PAGE_BYTES >= copy.length;
    if (!isDone) this.#copies.set(to, copy);
    return { kind: 'missed', isDone, page };
  }

  #setScore(score: number): void {
    this.score = score;
    try {
      // It precedes the call's result and any checkpoint in the store, and becomes durable with them.
      writeMissed(this.#setup.store?.(), this.#setup.name, score);
    } catch {
      // The core's next write meets the same failure, and reports it.
    }
  }
}

function* copyOf(state: TableState): Generator<void, Uint8Array, void> {
  return plainToBytes([yield* storedForm(state), latestCalls(state)] satisfies Copy);
}

/** The side of the process that has started the member. @param requestOf addresses a handler of the table */
export function reconcileMissed(
  host: ClientHost,
  find: StartedMembers['find'],
  requestOf: (handler: string) => object,
): Reconcile {
  const ask = (id: string, request: MissedRequest) =>
    askCheck<MissedReply, MissedRequest>(host, find(id), request, ASK);
  const succeeds = async (member: CheckedMember | undefined, handler: string): Promise<boolean> =>
    'value' in ((await askCheck<object, object>(host, member, requestOf(handler), ASK)) ?? {});

  async function adopt(self: string, from: string, missed: number): Promise<boolean> {
    await ask(self, { kind: 'missed-begin' });
    const pages: Uint8Array[] = [];
    for (let offset = 0, isDone = false; !isDone; ) {
      const reply = await ask(from, { kind: 'missed-copy', missed, to: self, offset });
      if (reply?.page === undefined) return false;
      pages.push(reply.page);
      offset += reply.page.length;
      isDone = reply.isDone;
    }
    if (!(await succeeds(find(self), BARRIER))) return false;
    await ask(self, { kind: 'missed-offer', from, copy: Buffer.concat(pages) });
    return await succeeds(find(self), SAVE);
  }

  return async (own, peers, size) => {
    // A member of release 0.7 has no score.
    const all = [own, ...peers]
      .flatMap(({ id, sample: { state, missed } }) => (missed === undefined ? [] : [{ id, state, missed }]))
      .sort((a, b) => a.missed - b.missed || (a.id < b.id ? -1 : 1));
    const [best] = all;
    // An absent member may have missed nothing.
    if (best === undefined || (best.missed > 0 && all.length < size)) return false;
    const { state, missed = 0 } = own.sample;
    const isEqual = all.some((each) => (each === best || each.missed === 0) && each.state === state);
    const isSaved = !isEqual && (await adopt(own.id, best.id, best.missed));
    const reply = await ask(own.id, { kind: 'missed-end', missed, isEqual, isSaved });
    return !isEqual && reply?.isDone === true;
  };
}
