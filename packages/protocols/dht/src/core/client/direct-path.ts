/**
 * The client's fast path, which contacts the replicas of a key without a coordinator. A read takes one round trip, and a
 * last-writer write takes two. The quorums are those that a coordinator would use, but hints never count.
 *
 * If a replica is slow, a read tries the others. If that fails too, or a replica declines or disagrees, an operation that
 * has had no effect is passed to a coordinator, which repairs, resends and stores hints.
 */
import type { NodeId } from '@troupe/protocol';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import { BATCH_BYTES_MAX, BATCH_LENGTH_MAX, bytesOf, type Call, transitTicks } from '../messages/call.ts';
import { type DirectReply, type DirectRequest, LARGE_REPLY_BYTES } from '../messages/direct-requests.ts';
import type { Ring } from '../ring/ring.ts';
import type { QuorumContext, QuorumSettings } from '../state/quorum.ts';
import { RULES } from '../state/rules.ts';
import { readRound } from './direct-read.ts';
import { writeRound } from './direct-write.ts';
import { Gatherer, type Replies, type Timers } from './gatherer.ts';
import { Routes } from './routes.ts';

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

/** Some reads or some writes that travel together under one ring. */
export interface Round {
  readonly calls: readonly Call[];
  readonly routes: Routes;
  readonly session: Session;
  /** Whether these are reads of values that did not fit in an ordinary reply. */
  readonly isLarge: boolean;
  /** The members that have recently failed to answer, or whose answer is overdue. */
  readonly avoided: readonly NodeId[];
  /** Counts the rounds. */
  readonly turn: number;
  /** Sends requests that change no key. See {@link Gatherer.gather}. */
  gather(
    requests: ReadonlyMap<NodeId, DirectRequest>,
    done: (replies: Replies) => void,
    onLate?: (replies: Replies) => void,
  ): void;
  /** Sends a request that carries the round's values. */
  send: DirectHost['send'];
  /** Queues a read for another round. Call it before `end`. */
  repeat(call: Call, isLarge: boolean): void;
  /** Call it once, when every call has its result or has been passed on. */
  end(): void;
}

/** Each kind of call has a queue of its own, so that reads wait neither for a disk nor for large values. */
interface Pipeline {
  readonly run: (round: Round) => void;
  /** The calls that wait for a round, in batches. */
  readonly waiting: { readonly calls: Call[]; bytes: number }[];
  /** The rounds in progress, and the size of their keys and values. */
  running: number;
  bytes: number;
}

/** The limits of one pipeline. Further calls wait in the client, where no timeout runs. */
const ROUNDS_MAX: Threshold = threshold('dht.direct-path.roundsMax', 4, [1, 2]);
const PIPELINE_BYTES_MAX: Threshold = threshold('dht.direct-path.pipelineBytesMax', 2 ** 19, [64, 1_024]);

export class DirectPath {
  readonly #host: DirectHost;
  readonly #session: Session;
  readonly #gatherer: Gatherer;
  readonly #reads: Pipeline = { run: readRound, waiting: [], running: 0, bytes: 0 };
  readonly #largeReads: Pipeline = { run: readRound, waiting: [], running: 0, bytes: 0 };
  readonly #writes: Pipeline = { run: writeRound, waiting: [], running: 0, bytes: 0 };
  /** The size of the writes that replicas have not acknowledged. It includes those of rounds that have their quorum. */
  #unacknowledgedBytes = 0;
  #routes: Routes | undefined;
  #turn = 0;

  constructor(timers: Timers, host: DirectHost, session: Session) {
    this.#host = host;
    this.#session = session;
    this.#gatherer = new Gatherer(timers, session.retryTicks, (member, request, done) =>
      this.#send(member, request, done),
    );
  }

  /** The members whose answer is overdue. They get no further requests until it arrives or times out. */
  get overdue(): readonly NodeId[] {
    return this.#gatherer.overdue;
  }

  /** Takes over the calls that can use the fast path, and returns the others. */
  take(calls: readonly Call[]): Call[] {
    const hasSiblings = this.#session.view().ring.layout.conflicts === 'siblings';
    const others: Call[] = [];
    for (const call of calls) {
      const isRead = call.operation.kind === 'get';
      if (!call.isNew || (!isRead && hasSiblings)) others.push(call);
      else enqueue(isRead ? this.#reads : this.#writes, call);
    }
    this.#advance();
    return others;
  }

  #advance(): void {
    for (const pipeline of [this.#reads, this.#largeReads, this.#writes]) {
      while (pipeline.running < ROUNDS_MAX.value && pipeline.bytes < PIPELINE_BYTES_MAX.value) {
        const batch = pipeline.waiting.shift();
        if (batch === undefined) break;
        this.#run(pipeline, batch.calls, pipeline === this.#largeReads ? LARGE_REPLY_BYTES.value : batch.bytes);
      }
    }
  }

  #run(pipeline: Pipeline, calls: readonly Call[], bytes: number): void {
    const session = this.#session;
    pipeline.running++;
    pipeline.bytes += bytes;
    const view = session.view();
    if (this.#routes?.context.state.view.ring !== view.ring) {
      const state = { self: session.preferred, settings: this.#host.settings, view, suspected: [] };
      this.#routes = new Routes({ state, rules: RULES });
    }
    const inTransit = this.#unacknowledgedBytes + this.#largeReads.bytes;
    pipeline.run({
      calls,
      routes: this.#routes,
      session,
      isLarge: pipeline === this.#largeReads,
      avoided: [...session.avoided(), ...this.overdue],
      turn: this.#turn++,
      gather: (requests, done, onLate) =>
        this.#gatherer.gather(requests, transitTicks(inTransit, session.retryTicks), done, onLate),
      send: (member, request, done) => {
        this.#unacknowledgedBytes += bytes;
        this.#send(member, request, (outcome) => {
          this.#unacknowledgedBytes -= bytes;
          done(outcome);
        });
      },
      repeat: (call, isLarge) => enqueue(isLarge ? this.#largeReads : this.#reads, call),
      end: () => {
        pipeline.running--;
        pipeline.bytes -= bytes;
        this.#advance();
      },
    });
  }

  #send(member: NodeId, request: DirectRequest, done: (outcome: DirectOutcome) => void): void {
    this.#host.send(member, request, (outcome) => {
      if (typeof outcome === 'string' || outcome.kind === 'failed') this.#session.avoid(member);
      else if (outcome.kind === 'declined') this.#session.learn(0, outcome.ring);
      else if ('token' in outcome) this.#session.learn(outcome.token, outcome.kind === 'batch' ? outcome.ring : null);
      done(outcome);
    });
  }
}

function enqueue({ waiting }: Pipeline, call: Call): void {
  let batch = waiting.at(-1);
  if (batch === undefined || batch.calls.length >= BATCH_LENGTH_MAX.value || batch.bytes >= BATCH_BYTES_MAX.value) {
    waiting.push((batch = { calls: [], bytes: 0 }));
  }
  batch.calls.push(call);
  batch.bytes += bytesOf(call);
}
