/**
 * The queue's side of its exchanges with consumers. One exchange reports outcomes, renews the consumer's lease and
 * fetches messages, so they share a save. It is safe to repeat, because a position is delivered only once.
 *
 * The queue has no timer. It tells each consumer when a delay or another consumer's lease ends.
 */

import { assert } from '@troupe/protocol';
import { RECOVERY_TIMING, type Threshold, threshold } from '@troupe/protocol/internal';
import { activeIn, type Entry, type LaneState, type Lease, type State } from '../data/format.ts';
import { withPayloads } from '../data/payloads.ts';
import { type Failure, isLastTrial, type Lane } from './lane.ts';
import { peekRanked, takeRanked } from './priorities.ts';

/** The most messages of each kind that one exchange moves, which bounds its writes. */
export const MOVES_MAX: Threshold = threshold('queue.dispatch.movesMax', 128, [1, 2, 5]);
/** The most messages that one exchange delivers. */
export const DELIVERIES_MAX: Threshold = threshold('queue.dispatch.deliveriesMax', 256, [1, 2, 5]);
/** The most messages of a lane that consumers can have, which bounds the size of the state. */
const ACTIVE_MAX = 4_096;
/** The delay before a consumer asks again if the lane has reached `ACTIVE_MAX`, or a suspect waits for its thread. */
const SATURATED_DELAY = 250;
/** The rate limit counts deliveries in this many slots per period. */
const RATE_SLOTS = 16;

export interface Join extends Pick<Lease, 'thread' | 'incarnation'> {
  readonly lane: string;
}

/** How the handler of one message ended. */
export type Outcome = { readonly position: number } & (Failure | { readonly error: undefined });

/** A consumer's request in an exchange. */
export interface Exchange extends Join {
  readonly consumer: number;
  /** The completed messages that have no ordering key and no items of their own. */
  readonly completed: readonly number[];
  readonly outcomes: readonly Outcome[];
  /** The other messages that the consumer has. The queue takes back any that is not mentioned. */
  readonly kept: readonly number[];
  readonly wanted: number;
  readonly wantsSuspect: boolean;
  /** The consumer renews by its own definition, which can differ from the queue's during a deployment. */
  readonly lease: number;
}

/** The queue's reply in an exchange. */
export interface Reply {
  readonly positions: readonly number[];
  readonly entries: readonly Entry[];
  /** Those of `kept` that were given to other consumers. */
  readonly lost: readonly number[];
  /** Those of `kept` that have been cancelled. */
  readonly cancelled?: readonly number[];
  /** The number of messages in the consumer's lease. */
  readonly held: number;
  /** When the consumer could get more, as a queue time and as a delay. */
  readonly dueAt: number;
  readonly delay: number;
  /** Whether a limit applies, so that new messages need not wake the consumer. */
  readonly isThrottled: boolean;
  /** Whether a suspect is due now or soon. */
  readonly hasSuspects: boolean;
}

/** Returns when a message of the lane becomes available to a consumer without another call. */
export function nextDue({ dueAt, leases }: LaneState, consumer: number): number {
  const hasSuspect = leases.get(consumer)?.positions.some((position) => position < 0);
  let next = Math.min(dueAt.delayed, hasSuspect ? Infinity : dueAt.suspect);
  for (const [owner, { expiresAt }] of leases) if (owner !== consumer) next = Math.min(next, expiresAt);
  return next;
}

/**
 * Numbers a new consumer. If its thread has crashed with messages, their lease ends early, and the consumer waits for
 * that. Messages that end the thread therefore cannot exceed its limit on restarts.
 */
export function join(state: State, lane: Lane, { thread, incarnation }: Join): { consumer: number; delay: number } {
  let delay = 0;
  for (const lease of lane.state.leases.values())
    if (lease.thread === thread && lease.incarnation !== incarnation) {
      delay = RECOVERY_TIMING.suspectDelay;
      lease.expiresAt = Math.min(lease.expiresAt, lane.now + delay);
      lease.canExtend = false;
    }
  // The time keeps the number unique even if the store has lost recent changes.
  state.lastConsumer = Math.max(state.lastConsumer + 1, lane.now);
  return { consumer: state.lastConsumer, delay };
}

/** Consumers cannot renew their leases while the queue or its store is down, so each activation gives them time. */
export function extendLeases(lane: Lane): void {
  for (const lease of lane.state.leases.values())
    if (lease.canExtend)
      Object.assign(lease, { expiresAt: lane.now + (lease.duration ?? lane.settings.lease), canExtend: false });
}

export async function exchange(state: State, lane: Lane, request: Exchange): Promise<Reply> {
  const { consumer, thread, incarnation, wanted, wantsSuspect, lease: duration } = request;
  const { leases } = lane.state;
  const held = new Set(leases.get(consumer)?.positions);
  const lost = request.kept.filter((position) => !held.has(position));
  if (held.size > 0) state.time = lane.now;
  leases.delete(consumer);
  await Promise.all([...settle(lane, request, held), ...recoverExpired(lane)]);
  await lane.promote(DELIVERIES_MAX.value);

  const vacant = ACTIVE_MAX - activeIn(lane.state) - held.size;
  const allowed = Math.min(vacant, allowance(lane));
  const canTakeSuspect = wantsSuspect && !held.values().some((position) => position < 0);
  const isOpen = !lane.state.isPaused;
  const { positions, entries } = await take(
    lane,
    isOpen ? Math.min(wanted, allowed, DELIVERIES_MAX.value) : 0,
    canTakeSuspect,
  );
  const all = [...held, ...positions];
  assert(positions.length <= Math.max(0, allowed), 'deliveries to stay within the rate limit and the active limit');
  assert(!positions.some((position) => held.has(position)), 'a position to be delivered once');
  if (all.length > 0) {
    const expiresAt = (state.time = lane.now) + duration;
    leases.set(consumer, { thread, incarnation, positions: all, expiresAt, duration, canExtend: true });
  }

  const { head, tail, grants, aborting } = lane.state;
  assert(head <= tail, 'the head of a lane not to pass its tail');
  assert(
    all.every((position) => lane.wasDelivered(position)),
    'a leased message to have left the ready messages',
  );
  const resumeAt = vacant > allowed ? (grants[0]?.[0] as number) : lane.now + SATURATED_DELAY;
  const timing = isOpen ? timingOf(lane, request, positions.length >= allowed ? resumeAt : undefined) : PAUSED;
  return { positions, entries, lost, cancelled: [...aborting.intersection(held)], held: all.length, ...timing };
}

type Timing = Pick<Reply, 'dueAt' | 'delay' | 'isThrottled' | 'hasSuspects'>;

const PAUSED: Timing = { dueAt: Infinity, delay: Infinity, isThrottled: false, hasSuspects: false };

/** @param resumeAt When the limit ends that keeps the consumer from getting more, if there is one. */
function timingOf(lane: Lane, { consumer, wantsSuspect }: Exchange, resumeAt: number | undefined): Timing {
  const isThrottled = resumeAt !== undefined;
  const dueAt = resumeAt ?? (lane.state.head < lane.state.tail ? 0 : nextDue(lane.state, consumer));
  const suspectAt = lane.state.dueAt.suspect;
  const hasSuspects = suspectAt <= lane.now + RECOVERY_TIMING.suspectDelay;
  const isWithheld = !wantsSuspect && dueAt === suspectAt && dueAt <= lane.now;
  const delay = isWithheld ? SATURATED_DELAY : Math.max(0, dueAt - lane.now);
  return { dueAt, delay, isThrottled, hasSuspects };
}

/** Applies what a consumer reports, and removes those messages from `held`. */
function settle(lane: Lane, { completed, outcomes, kept }: Exchange, held: Set<number>): Promise<void>[] {
  for (const position of completed) if (held.delete(position)) lane.completePlain(position);
  const moves = outcomes
    .filter(({ position }) => held.delete(position))
    .map((outcome) => (outcome.error ? lane.fail(outcome.position, outcome) : lane.complete(outcome.position)));
  for (const position of held.difference(new Set(kept)).values().take(MOVES_MAX.value)) {
    held.delete(position);
    moves.push(lane.release(position));
  }
  return moves;
}

function recoverExpired(lane: Lane): Promise<void>[] {
  const { leases } = lane.state;
  const expired: number[] = [];
  for (const [consumer, { expiresAt, positions }] of leases) {
    if (expiresAt <= lane.now) expired.push(...positions.splice(0, MOVES_MAX.value - expired.length));
    if (positions.length === 0) leases.delete(consumer);
  }
  return expired.map((position) => lane.recover(position));
}

/** Returns how many deliveries the rate limit allows now. */
function allowance({ state, settings: { rateLimit }, now }: Lane): number {
  state.grants = state.grants.filter(([until]) => rateLimit !== undefined && until > now);
  // The period may have been longer before a restart.
  if (rateLimit !== undefined)
    for (const each of state.grants) each[0] = Math.min(each[0], countedUntil(rateLimit.per, now));
  return state.grants.reduce((left, [, count]) => left - count, rateLimit?.max ?? Infinity);
}

/** A delivery counts for one period from the end of its slot, so that no period has more than the limit. */
function countedUntil(per: number, now: number): number {
  const slot = Math.ceil(per / RATE_SLOTS);
  return Math.ceil(now / slot) * slot + per;
}

function grant({ state: { grants }, settings: { rateLimit }, now }: Lane, count: number): void {
  if (rateLimit === undefined || count === 0) return;
  const until = countedUntil(rateLimit.per, now);
  const last = grants.at(-1);
  if (last?.[0] === until) last[1] += count;
  else grants.push([until, count]);
}

/** Takes up to `count` messages. A thread has at most one suspect, so that a crash can be attributed. */
async function take(lane: Lane, count: number, canTakeSuspect: boolean): Promise<Pick<Reply, 'positions' | 'entries'>> {
  const { state } = lane;
  const suspect = count > 0 && canTakeSuspect ? await lane.takeSuspect() : undefined;
  const left = suspect === undefined ? count : isLastTrial(suspect[1]) ? 0 : count - 1;
  const early = await peekRanked(lane, 'early', left);
  const log = await lane.peek(left - early.length);
  const ready = log.filter(({ isCancelled }) => !isCancelled);
  const isLogEmptied = state.head + log.length === state.tail;
  const late = isLogEmptied ? await peekRanked(lane, 'late', left - early.length - ready.length) : [];
  const entries = await withPayloads([...(suspect ? [suspect[1]] : []), ...early, ...ready, ...late], lane.ctx);

  const positions = suspect ? [suspect[0]] : [];
  const drops: Promise<void>[] = [];
  for (const entry of early.slice(0, entries.length - positions.length)) positions.push(takeRanked(lane, entry));
  for (const entry of log)
    if (entry.isCancelled) drops.push(lane.dropTombstone(entry));
    else if (positions.length < entries.length) positions.push(lane.takeHead(entry));
    else break;
  for (const entry of late.slice(0, entries.length - positions.length)) positions.push(takeRanked(lane, entry));
  await Promise.all(drops);
  grant(lane, entries.length);
  return { entries, positions };
}
