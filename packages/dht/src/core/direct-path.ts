/**
 * The client's fast path, which contacts the replicas of a key without a coordinator. A read takes one round trip, and a
 * last-writer write takes two. The quorums are those that a coordinator would use, but hints never count.
 *
 * It handles only the healthy case. If a replica is slow, declines or disagrees, an operation that has had no effect is
 * passed to a coordinator, which repairs, resends and stores hints.
 */
import type { NodeId } from '@troupe/protocol';
import { BATCH_BYTES_MAX, BATCH_LENGTH_MAX, bytesOf, type Call } from './call.ts';
import { readRound } from './direct-read.ts';
import type { DirectReply, DirectRequest } from './direct-requests.ts';
import { writeRound } from './direct-write.ts';
import type { QuorumContext, QuorumSettings } from './quorum.ts';
import type { Ring, RingMember } from './ring.ts';
import { RULES } from './rules.ts';

/** The result of a request to a replica. `'not-sent'` means that the replica certainly did not receive it. */
export type DirectOutcome = DirectReply | 'not-sent' | 'no-reply';

/** What a client needs to contact replicas itself. */
export interface DirectHost {
  /** The members' settings. */
  readonly settings: QuorumSettings;
  /** Sends a request at most once, and calls `done` exactly once and never synchronously. */
  send(member: NodeId, request: DirectRequest, done: (outcome: DirectOutcome) => void): void;
}

/** The parts of the client that the fast path shares. */
interface Session {
  readonly preferred: NodeId | undefined;
  readonly retryTicks: number;
  view(): QuorumContext['state']['view'];
  token(): number;
  learn(token: number, ring: Ring | null): void;
  avoided(): readonly NodeId[];
  avoid(member: NodeId): void;
  coordinate(call: Call): void;
}

interface Timers {
  now(): number;
  after(ticks: number, action: () => void): void;
}

/** Some reads or some writes that travel together under one ring. */
export interface Round {
  readonly calls: readonly Call[];
  readonly context: QuorumContext;
  readonly session: Session;
  /** The members that have recently failed to answer. */
  readonly avoided: readonly NodeId[];
  /** A member that reads leave out if the others suffice. It rotates. Waking one thread fewer saves CPU time. */
  readonly resting: readonly NodeId[];
  /** Sends requests that change no key, and passes on the replies that arrive within `retryTicks`. */
  gather(requests: ReadonlyMap<NodeId, DirectRequest>, done: (replies: Map<NodeId, DirectReply>) => void): void;
  send: DirectHost['send'];
  /** Call it once, when every call has its result or has been passed to a coordinator. */
  end(): void;
}

/** The reads or the writes. Each kind has a queue of its own, so that reads do not wait for a disk. */
interface Lane {
  readonly run: (round: Round) => void;
  /** The calls that wait for a round, in batches. */
  readonly waiting: { readonly calls: Call[]; bytes: number }[];
  running: number;
}

/** Further calls wait in the client, where no timeout runs. */
const ROUNDS_MAX = 4;

export class DirectPath {
  readonly #timers: Timers;
  readonly #host: DirectHost;
  readonly #session: Session;
  readonly #reads: Lane = { run: readRound, waiting: [], running: 0 };
  readonly #writes: Lane = { run: writeRound, waiting: [], running: 0 };
  /** The calls of `gather` in progress, oldest first. One timer serves them all. */
  readonly #gathering = new Set<{ readonly deadline: number; readonly giveUp: () => void }>();
  #hasTimer = false;
  #turn = 0;

  constructor(timers: Timers, host: DirectHost, session: Session) {
    this.#timers = timers;
    this.#host = host;
    this.#session = session;
  }

  /** Takes over the calls that can use the fast path, and returns the others. */
  take(calls: readonly Call[]): Call[] {
    const hasSiblings = this.#session.view().ring.layout.conflicts === 'siblings';
    const others: Call[] = [];
    const writes: Call[] = [];
    for (const call of calls) {
      const isRead = call.operation.kind === 'get';
      if (!call.isNew || (!isRead && hasSiblings)) others.push(call);
      else if (isRead) enqueue(this.#reads, call);
      else writes.push(call);
    }
    // Rounds are stamped independently. Only a coordinator keeps the order of a key's writes across several batches.
    const repeated = fitInOneBatch(this.#writes, writes) ? undefined : repeatedKeys(writes);
    for (const call of writes) {
      if (repeated?.has(call.operation.key)) others.push(call);
      else enqueue(this.#writes, call);
    }
    this.#advance(this.#reads);
    this.#advance(this.#writes);
    return others;
  }

  #advance(lane: Lane): void {
    const session = this.#session;
    while (lane.running < ROUNDS_MAX) {
      const calls = lane.waiting.shift()?.calls;
      if (calls === undefined) return;
      lane.running++;
      const state = { self: session.preferred, settings: this.#host.settings, view: session.view(), suspected: [] };
      const { members } = state.view.ring;
      lane.run({
        calls,
        context: { state, rules: RULES },
        session,
        avoided: session.avoided(),
        resting: [(members[this.#turn++ % members.length] as RingMember).id],
        gather: (requests, done) => this.#gather(requests, done),
        send: (member, request, done) => this.#send(member, request, done),
        end: () => {
          lane.running--;
          if (lane.waiting.length > 0) this.#advance(lane);
        },
      });
    }
  }

  #send(member: NodeId, request: DirectRequest, done: (outcome: DirectOutcome) => void): void {
    this.#host.send(member, request, (outcome) => {
      if (typeof outcome === 'string' || outcome.kind === 'failed') this.#session.avoid(member);
      else if (outcome.kind === 'declined') this.#session.learn(0, outcome.ring);
      else if ('token' in outcome) this.#session.learn(outcome.token, outcome.kind === 'batch' ? outcome.ring : null);
      done(outcome);
    });
  }

  #gather(requests: ReadonlyMap<NodeId, DirectRequest>, done: (replies: Map<NodeId, DirectReply>) => void): void {
    const replies = new Map<NodeId, DirectReply>();
    if (requests.size === 0) return this.#timers.after(0, () => done(replies));
    let remaining = requests.size;
    const gathering = {
      deadline: this.#timers.now() + this.#session.retryTicks,
      giveUp: (): void => {
        for (const member of requests.keys()) if (!replies.has(member)) this.#session.avoid(member);
        done(replies);
      },
    };
    this.#gathering.add(gathering);
    if (!this.#hasTimer) this.#watch(this.#session.retryTicks);
    for (const [member, request] of requests) {
      this.#send(member, request, (outcome) => {
        if (!this.#gathering.has(gathering)) return;
        if (typeof outcome !== 'string') replies.set(member, outcome);
        if (--remaining > 0) return;
        this.#gathering.delete(gathering);
        done(replies);
      });
    }
  }

  #watch(ticks: number): void {
    this.#hasTimer = true;
    const [oldest] = this.#gathering;
    this.#timers.after(ticks, () => {
      // The host may end a timer early when it stops, so the oldest call is over whatever the time is.
      const now = Math.max(this.#timers.now(), oldest?.deadline ?? 0);
      for (const gathering of this.#gathering) {
        if (gathering.deadline > now) return this.#watch(Math.min(gathering.deadline - now, this.#session.retryTicks));
        this.#gathering.delete(gathering);
        gathering.giveUp();
      }
      this.#hasTimer = false;
    });
  }
}

function enqueue({ waiting }: Lane, call: Call): void {
  let batch = waiting.at(-1);
  if (batch === undefined || batch.calls.length >= BATCH_LENGTH_MAX || batch.bytes >= BATCH_BYTES_MAX) {
    waiting.push((batch = { calls: [], bytes: 0 }));
  }
  batch.calls.push(call);
  batch.bytes += bytesOf(call);
}

function fitInOneBatch({ waiting }: Lane, calls: readonly Call[]): boolean {
  if (calls.length <= 1) return true;
  const batch = waiting.at(-1);
  if ((batch?.calls.length ?? 0) + calls.length > BATCH_LENGTH_MAX) return false;
  return calls.reduce((bytes, call) => bytes + bytesOf(call), batch?.bytes ?? 0) < BATCH_BYTES_MAX;
}

function repeatedKeys(calls: readonly Call[]): Set<string> {
  const [seen, repeated] = [new Set<string>(), new Set<string>()];
  for (const { operation } of calls) (seen.has(operation.key) ? repeated : seen).add(operation.key);
  return repeated;
}
