/**
 * Rejects a handle's commands while the group cannot take a checkpoint and its log is nearly full. The rest of the log is
 * left for sessions, ordered reads and the switch to a version that repairs the state.
 *
 * The client decides, because a command that the replicas ordered and then rejected would use the log up too. It polls,
 * because the replicas of other parties send it no events.
 */
import type { NodeId } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import type { PendingCall } from '@troupe/replication';
import type { Scheduler } from '@troupe/service-kit';
import type { PbftStatus } from '../index.ts';
import { serviceError } from './errors.ts';

/** A handle that writes asks the replicas after this many turns with commands, or after this time. */
const POLL_TURNS = threshold('pbft.write-gate.pollTurns', 64, [4]);
const POLL_MILLISECONDS = 1_000;

interface Group {
  readonly nodes: readonly NodeId[];
  readonly faults: number;
}

type StatusOf = (id: NodeId, timeout: number) => Promise<PbftStatus>;

export class WriteGate {
  readonly #scheduler: Scheduler;
  readonly #group: Group;
  readonly #statusOf: StatusOf;
  #isFull = false;
  #isPolling = false;
  #turns = 0;
  #pollAt = Number.NEGATIVE_INFINITY;

  constructor(scheduler: Scheduler, group: Group, statusOf: StatusOf) {
    this.#scheduler = scheduler;
    this.#group = group;
    this.#statusOf = statusOf;
  }

  /** Whether commands may be sent now. If not, it asks the replicas again, rejects these calls or not, and calls `resume`. */
  admits(calls: readonly PendingCall[], now: number, resume: () => void): boolean {
    const isDue = this.#isFull || ++this.#turns >= POLL_TURNS.value || now >= this.#pollAt;
    if (isDue && !this.#isPolling && calls.some(({ isSettled }) => !isSettled))
      void this.#poll(this.#isFull ? [...calls] : [], resume);
    return !this.#isFull;
  }

  /** @param waiting the calls from before the poll. A later call may follow a repair that the answers do not show. */
  async #poll(waiting: readonly PendingCall[], resume: () => void): Promise<void> {
    const wasFull = this.#isFull;
    this.#isPolling = true;
    this.#turns = 0;
    this.#isFull = await this.#isLogFull();
    this.#pollAt = this.#scheduler.now() + POLL_MILLISECONDS;
    this.#isPolling = false;
    if (this.#isFull) for (const call of waiting) if (!call.isSettled) call.fail(logFull());
    if (wasFull || this.#isFull) resume();
  }

  /** Resolves as soon as the answer is known. More than `faults` replicas include a correct one. */
  #isLogFull(): Promise<boolean> {
    const { nodes, faults } = this.#group;
    const count = { full: 0, other: 0 };
    return new Promise((resolve) => {
      const onAnswer = (status?: PbftStatus): void => {
        count[status?.isLogFull === true ? 'full' : 'other']++;
        if (count.full > faults || count.other >= nodes.length - faults) resolve(count.full > faults);
      };
      for (const id of nodes) this.#statusOf(id, POLL_MILLISECONDS).then(onAnswer, () => onAnswer());
    });
  }
}

function logFull(): Error {
  return serviceError(
    'TROUPE_PBFT_LOG_FULL',
    'The command was not sent, because the group cannot store its state and its log is nearly full. Reads still work. system.health() has the cause. If that is a lack of memory, restart the replicas with more. Otherwise deploy a version whose migrate corrects the state, and call handle.upgrade().',
  );
}
