/** Predicts when a client sends which calls to which replica, and how each call ends. It learns of each event first. */
import type { NodeId } from '@troupe/protocol';
import { type Attempt, type FailureReason, UNRESPONSIVE_MILLISECONDS } from '@troupe/replication';
import { BATCH_BYTES_MAX, BATCH_MAX, OUTSTANDING_BYTES_MAX, OUTSTANDING_MAX } from '@troupe/replication/internal';
import type { Cancel, Scheduler } from '@troupe/service-kit';

export interface Call {
  readonly id: number;
  readonly bytes: number;
  readonly madeAt: number;
  readonly deadline: number;
  hasEnded?: boolean;
  isUnsure?: boolean;
  isAlone?: boolean;
  reason?: string;
}

export interface Flight {
  readonly to: NodeId;
  readonly calls: readonly Call[];
  readonly sentAt: number;
}

/** Whether each call of a batch is answered, and not deferred. */
export type Answers = readonly boolean[];

const [PAUSE, SWEEP] = [10, 20];
const TIMEOUT_CODES: Record<string, string> = { 'disk-failed': 'diskFailed', 'too-many-outstanding': 'overloaded' };
const open = (calls: readonly Call[]): Call[] => calls.filter(({ hasEnded }) => !hasEnded);
const bytesOf = (calls: readonly Call[]): number => calls.reduce((sum, { bytes }) => sum + bytes, 0);

export class DispatchReference {
  /** The events that must happen before time advances. */
  readonly due: string[] = [];
  readonly flights: Set<Flight> = new Set();
  readonly slow: Set<NodeId> = new Set();
  leader: NodeId | null = null;
  term = 0;
  whyNoLeader: string | undefined;
  isReady = true;
  readonly #clock: Scheduler;
  readonly #kind: string;
  readonly #ids: readonly NodeId[];
  readonly #failed = new Set<NodeId>();
  #queue: Call[] = [];
  #pause: Cancel | undefined;
  #sweep: Cancel | undefined;

  constructor(clock: Scheduler, kind: 'write' | 'read' | 'stale read', ids: readonly NodeId[]) {
    [this.#clock, this.#kind, this.#ids] = [clock, kind, ids];
  }

  get timers(): number {
    return [this.#pause, this.#sweep].filter(Boolean).length;
  }

  /** The calls that must be sent now. */
  get nextBatch(): Call[] {
    if (this.#pause || !this.isReady || this.#isFull) return [];
    const batch = open(this.#queue).slice(0, BATCH_MAX.value);
    while (batch.length > 1 && (bytesOf(batch) > BATCH_BYTES_MAX.value || batch.some(({ isAlone }) => isAlone)))
      batch.pop();
    return batch;
  }

  /** The replicas to which it may be sent. */
  get targets(): readonly NodeId[] {
    const responsive = this.#ids.filter((id) => !this.slow.has(id));
    const candidates = responsive.length > 0 ? responsive : this.#ids;
    return this.leader && candidates.includes(this.leader) ? [this.leader] : candidates;
  }

  submit(call: Call): void {
    this.#queue.push(call);
    this.#sweep ??= this.#clock.after(SWEEP, () => this.#checkTimes());
  }

  send(to: NodeId): Flight {
    const flight = { to, calls: this.nextBatch, sentAt: this.#clock.now() };
    this.#queue = this.#queue.filter((call) => !flight.calls.includes(call));
    this.flights.add(flight);
    return flight;
  }

  onAttempt(flight: Flight, attempt: Attempt<Answers>): void {
    const { calls, to } = flight;
    this.slow.delete(to);
    if (attempt.kind === 'answered') return this.#onAnswers(flight, attempt.reply);
    if (attempt.kind === 'failed') this.due.push('failed attempt');
    if (!this.flights.has(flight)) return;
    if (attempt.kind === 'unsendable') {
      for (const call of calls) call.isAlone = true;
      this.#requeue(flight, true);
      if (calls.length === 1) this.abandon(calls[0] as Call, 'unsendable');
    } else if (attempt.error === undefined)
      this.#retry(flight, (attempt.cause as FailureReason).reason, attempt.mayBeDone, attempt.leader);
    else {
      for (const call of calls) this.#end(call, 'final');
      this.flights.delete(flight);
    }
  }

  reportLeader(leader: NodeId | null, term: number): void {
    if (term > this.term || (term === this.term && leader)) this.#follow(leader);
    this.term = Math.max(term, this.term);
  }

  /** Without `code`, the call has timed out. */
  abandon(call: Call, code?: string): void {
    if (call.hasEnded) return;
    if (this.#kind === 'write' && (call.isUnsure || this.#sent.includes(call))) {
      this.due.push(`${call.id} must be settled`);
      return this.#end(call, `outcomeUnknown ${call.reason ?? ''}`);
    }
    const reason = this.whyNoLeader ?? call.reason ?? (this.#isFull ? 'too-many-outstanding' : '');
    this.#end(call, code ?? `${TIMEOUT_CODES[reason] ?? 'noLeader'} ${reason}`);
  }

  close(): void {
    for (const call of [...this.#queue, ...this.#sent]) this.abandon(call, 'closed');
    this.#pause = void this.#pause?.();
    this.#sweep = void this.#sweep?.();
  }

  get #sent(): Call[] {
    return [...this.flights].flatMap(({ calls }) => calls);
  }

  get #isFull(): boolean {
    const sent = this.#sent;
    return sent.length >= OUTSTANDING_MAX.value || bytesOf(sent) >= OUTSTANDING_BYTES_MAX.value;
  }

  #end(call: Call, outcome: string): void {
    if (!call.hasEnded) this.due.push(`${call.id} ${outcome}`.trim());
    call.hasEnded = true;
  }

  #onAnswers(flight: Flight, answers: Answers): void {
    const { calls, sentAt } = flight;
    const { madeAt, deadline } = calls[0] as Call;
    if (this.#kind === 'write') this.due.push(`latency ${this.#clock.now() - (deadline < Infinity ? madeAt : sentAt)}`);
    for (const [at, call] of calls.entries()) if (answers.length === calls.length && answers[at]) this.#end(call, 'ok');
    this.#failed.clear();
    this.#requeue(flight, false);
  }

  #requeue(flight: Flight, isUnsure: boolean): void {
    if (!this.flights.delete(flight)) return;
    for (const call of flight.calls) call.isUnsure ||= isUnsure;
    this.#queue = open([...flight.calls, ...this.#queue]);
  }

  #follow(leader: NodeId | null): void {
    if (leader) this.whyNoLeader = undefined;
    if (leader && leader !== this.leader) {
      for (const flight of this.flights) if (flight.to !== leader) this.#requeue(flight, true);
      if (!this.#failed.has(leader)) this.#pause = void this.#pause?.();
    }
    this.leader = leader;
  }

  /** A retry is immediate only if it goes to a leader that has not just failed. */
  #retry(flight: Flight, reason: string, isUnsure: boolean, hint: NodeId | null): void {
    this.#failed.add(flight.to);
    this.flights.delete(flight);
    if ((this.leader ?? flight.to) === flight.to) this.#follow(hint);
    this.flights.add(flight);
    this.#requeue(flight, isUnsure);
    for (const call of flight.calls) if (call.reason !== 'disk-failed') call.reason = reason;
    const next = this.#ids.find((id) => id === this.leader);
    if (next === undefined) this.due.push('search');
    else if (!this.#failed.has(next) && !this.slow.has(next)) return;
    this.#pause ??= this.#clock.after(PAUSE, () => {
      this.#pause = undefined;
      this.#failed.clear();
    });
  }

  #checkTimes(): void {
    const now = this.#clock.now();
    for (const call of [...this.#queue, ...this.#sent]) if (now > call.deadline) this.abandon(call);
    for (const flight of [...this.flights].filter(({ sentAt }) => now - sentAt >= UNRESPONSIVE_MILLISECONDS)) {
      const isAwaited = open(flight.calls).length > 0;
      if (isAwaited && this.#kind === 'stale read') {
        if (this.slow.add(flight.to).size < this.#ids.length) this.#requeue(flight, true);
      } else if (isAwaited && flight.to === this.leader) this.due.push('slow leader');
      else this.#retry(flight, 'silence', true, null);
    }
    const isIdle = open(this.#queue).length + this.flights.size === 0;
    this.#sweep = isIdle ? undefined : this.#clock.after(SWEEP, () => this.#checkTimes());
  }
}
