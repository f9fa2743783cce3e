/**
 * Finds out that a group has lost its majority to TROUPE_STATE_DIFFERS. The remaining members still accept requests and
 * never answer them, so the callers can learn the cause only from the members that have stopped.
 */
import { isTroupeError, type NodeId, type TroupeError } from '@troupe/protocol';
import type { Cancel } from '../client-host.ts';
import type { Lifetime } from '../lifetime.ts';

/** How long a call waits before the members are asked, and the pause between two rounds. @units milliseconds */
const PROBE_MILLISECONDS = 250;

interface Group {
  readonly listed: readonly NodeId[] | undefined;
  readonly inOrder: readonly NodeId[];
  statusOf(id: NodeId, timeout: number): Promise<unknown>;
}

/** Receives a stopped member's error, if there is one, and whether the other members are too few to answer. */
type Listener = (error: TroupeError | undefined, isMajorityLost: boolean) => void;

/** @internal The stopped members of a group that answers only with a majority, as one handle knows them. */
export class MajorityWatch {
  readonly #lifetime: Lifetime;
  readonly #group: Group;
  readonly #stopped = new Set<NodeId>();
  /** The start time of each waiting call, oldest first. */
  readonly #waiting = new Map<Listener, number>();
  #cancelTimer: Cancel | undefined;

  constructor(lifetime: Lifetime, group: Group) {
    this.#lifetime = lifetime;
    this.#group = group;
    lifetime.onClose(() => this.#cancelTimer?.());
  }

  /** Whether the group has no majority without this many members. */
  isLostWithout(stopped: number): boolean {
    return 2 * stopped >= (this.#group.listed?.length ?? Infinity);
  }

  /** Records a member's latest reply or error. */
  note(id: NodeId, result: unknown): void {
    if (hasStopped(result)) this.#stopped.add(id);
    else this.#stopped.delete(id);
  }

  /** Puts the stopped members first if the majority was lost. They reject a request again, which then has no effect. */
  order(ids: NodeId[]): NodeId[] {
    if (!this.isLostWithout(this.#stopped.size)) return ids;
    return ids.toSorted((a, b) => Number(this.#stopped.has(b)) - Number(this.#stopped.has(a)));
  }

  /** Asks the members for their status while a call is slow, and calls `listener` after each round. */
  watch(listener: Listener): Cancel {
    this.#waiting.set(listener, this.#lifetime.host.now());
    if (this.#cancelTimer === undefined) this.#schedule();
    return () => void this.#waiting.delete(listener);
  }

  #schedule(): void {
    const { host, isClosed } = this.#lifetime;
    const [oldest] = this.#waiting.values();
    if (isClosed || oldest === undefined) this.#cancelTimer = undefined;
    else this.#cancelTimer = host.after(PROBE_MILLISECONDS, () => void this.#probe().then(() => this.#schedule()));
  }

  async #probe(): Promise<void> {
    const [oldest = Infinity] = this.#waiting.values();
    if (this.#lifetime.host.now() - oldest < PROBE_MILLISECONDS) return;
    // A call that begins during the round may follow the repair of a member.
    const listeners = [...this.#waiting.keys()];
    const ids = this.#group.inOrder;
    const results = await Promise.all(ids.map((id) => this.#group.statusOf(id, PROBE_MILLISECONDS)));
    for (const [at, id] of ids.entries()) this.note(id, results[at]);
    const errors = results.filter(hasStopped);
    for (const listener of listeners)
      if (this.#waiting.has(listener)) listener(errors[0], this.isLostWithout(errors.length));
  }
}

/** Whether this is the error of a member that does not return before its program or its store has changed. */
export const hasStopped = (result: unknown): result is TroupeError => isTroupeError(result, 'TROUPE_STATE_DIFFERS');
