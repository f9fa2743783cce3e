/** A group of replicas as one client sees it: which replica leads, and how to send a request to a replica. */
import type { NodeId } from '@troupe/protocol';
import type { Cancel, Scheduler } from '@troupe/service-kit';
import type { Admission } from '../checks/admission.ts';
import type { ClientErrors, FailureReason } from './client-errors.ts';
import { UnknownOutcomes } from './unknown-outcomes.ts';

/** A healthy replica answers a local request well within this time. @units milliseconds */
export const UNRESPONSIVE_MILLISECONDS = 250;

/** @internal The result of sending one request to one replica. */
export type Attempt<Reply> =
  | { readonly kind: 'answered'; readonly reply: Reply }
  /** The request or its reply cannot be encoded. Another replica would not help. */
  | { readonly kind: 'unsendable'; readonly error: Error }
  | {
      readonly kind: 'failed';
      /** An error or a `FailureReason`. It is quoted if the request later times out. */
      readonly cause: unknown;
      /** Whether the request may have taken effect, or may still. */
      readonly mayBeDone: boolean;
      /** The leader according to the replica. */
      readonly leader: NodeId | null;
      /** Set if retrying cannot help. The callers get this error. */
      readonly error?: Error | undefined;
    };

/** Tracks the leader of a group. A protocol subclasses it to supply the transport. */
export abstract class ReplicaGroup<Request, Reply> {
  readonly scheduler: Scheduler;
  readonly errors: ClientErrors;
  /** The commands that linearizable reads must wait for. */
  readonly unknownOutcomes: UnknownOutcomes;
  /** Why the group has no leader, if a replica has reported a reason. */
  whyNoLeader: FailureReason | undefined;
  /** The error with which the state machine crashed a replica, until a request succeeds again. Timeouts name it as their cause. */
  machineFailure: Error | undefined;
  /** Receives the time from the first call of each batch of commands until its answer, in milliseconds. */
  commitLatency: { observe(milliseconds: number): void } | undefined;
  /** @internal Screens commands while a replica is out of memory. */
  admission: Admission | undefined;
  private readonly listeners = new Set<(leader: NodeId) => void>();
  private knownLeader: NodeId | null = null;
  private term = 0;
  private nextTarget = 0;

  constructor(scheduler: Scheduler, errors: ClientErrors) {
    this.scheduler = scheduler;
    this.errors = errors;
    this.unknownOutcomes = new UnknownOutcomes(scheduler);
  }

  /** The replicas that the client can reach. */
  abstract get ids(): readonly NodeId[];

  /** Whether `id` is among `ids`. */
  abstract has(id: NodeId): boolean;

  /** Sends a request. Calls `done` once, never synchronously, and at the latest after `timeout` milliseconds. */
  abstract send(to: NodeId, request: Request, timeout: number, done: (attempt: Attempt<Reply>) => void): void;

  /** Asks the replicas who leads, and passes their answers to `reportLeader`. */
  abstract findLeader(): void;

  /** Called repeatedly while a request to the known leader is overdue. */
  onSlowLeader(): void {}

  /** The leader, as far as this client knows. */
  get leader(): NodeId | null {
    return this.knownLeader;
  }

  /** Returns the replica to send the next request to: the leader if it is known, otherwise each replica in turn. */
  target(): NodeId {
    if (this.knownLeader !== null && this.has(this.knownLeader)) return this.knownLeader;
    const { ids } = this;
    return ids[this.nextTarget++ % ids.length] as NodeId;
  }

  /** Records that a replica named the leader of a term or view. Reports about older terms are ignored. */
  reportLeader(leader: NodeId | null, term: number): void {
    if (term < this.term || (term === this.term && leader === null)) return;
    this.term = term;
    this.setLeader(leader);
  }

  /**
   * Records that a request to `asked` failed. `leader` is that replica's hint, or null if it gave none. The hint is ignored if
   * another leader has become known since the request was sent.
   */
  reportFailure(asked: NodeId, leader: NodeId | null): void {
    if (this.knownLeader === null || this.knownLeader === asked) this.setLeader(leader);
  }

  /** Calls `listener` whenever a different leader becomes known. */
  onLeader(listener: (leader: NodeId) => void): Cancel {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }

  protected setLeader(leader: NodeId | null): void {
    const isNew = leader !== null && leader !== this.knownLeader;
    this.knownLeader = leader;
    if (leader !== null) this.whyNoLeader = undefined;
    if (isNew) for (const listener of this.listeners) listener(leader);
  }
}
