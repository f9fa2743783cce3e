/**
 * A client process and its network. The simulator injects faults only into nodes, so this class adds those of a client:
 * pauses, a drifting clock, partitions, and requests and replies that are delayed, reordered or lost.
 */

import type { LockScheduler } from '@troupe/lock';
import type { AnyShape, NodeId, RequestId } from '@troupe/protocol';
import { schedulerOf } from '@troupe/replication/sim';
import type { ClientWorld } from '@troupe/sim';

/** The drift of every clock. The difference between two clocks stays within the client's margin of 1%. */
export const DRIFT_PER_MILLION = 4_000;
const OUTAGE_TICKS_MAX = 300;

export class Process
  implements Pick<ClientWorld<AnyShape>, 'nodes' | 'now' | 'isUp' | 'after' | 'request' | 'completed' | 'choose'>
{
  readonly nodes: readonly NodeId[];
  readonly scheduler: LockScheduler;
  /** In true time. */
  pausedUntil = -1;
  readonly #world: ClientWorld<AnyShape>;
  readonly #faultsEndAt: number;
  readonly #rate: number;
  readonly #delayMax: number;
  readonly #isLossy: boolean;
  #cutOffUntil = -1;

  constructor(world: ClientWorld<AnyShape>, faultsEndAt: number) {
    this.nodes = world.nodes;
    this.#world = world;
    this.#faultsEndAt = faultsEndAt;
    this.#rate = 1 + (([0, -1, 1][world.choose('client drift', 3)] as number) * DRIFT_PER_MILLION) / 1e6;
    this.#delayMax = [1, 5, 25][world.choose('client delay', 3)] as number;
    this.#isLossy = world.choose('client loses messages', 2) === 1;
    const { choose, after } = schedulerOf(this);
    this.scheduler = {
      now: () => world.now * this.#rate,
      choose,
      after: (delay, fire) => after(Math.max(0, delay / this.#rate), fire),
    };
    this.#planOutage();
  }

  get now(): number {
    return this.#world.now;
  }

  isUp(node: NodeId): boolean {
    return this.#world.isUp(node);
  }

  completed(): void {
    this.#world.completed();
  }

  choose(label: string, n: number): number {
    return this.#world.choose(label, n);
  }

  /** Runs `action` after `ticks`, or when the process resumes if it is paused by then. */
  after(ticks: number, action: () => void): void {
    this.#world.after(ticks, () => {
      if (this.now < this.pausedUntil) this.after(this.pausedUntil - this.now, action);
      else action();
    });
  }

  request(node: NodeId, request: unknown, onReply?: (reply: unknown) => void): RequestId {
    const receive = (reply: unknown): void => this.#transmit(() => this.after(0, () => onReply?.(reply)));
    this.#transmit(() => this.#world.request(node, request, receive));
    // Callers use the id only to tell whether the node is down, which a remote client cannot know.
    return 0 as RequestId;
  }

  /** Returns the time that a message of this process spends in the network. */
  delay(): number {
    if (this.now >= this.#faultsEndAt) return 0;
    const isHeldUp = this.#isLossy && this.choose('message is held up', 20) === 1;
    return this.choose('message delay', isHeldUp ? OUTAGE_TICKS_MAX : this.#delayMax);
  }

  #transmit(deliver: () => void): void {
    if (this.now < this.#cutOffUntil) return;
    if (this.#isLossy && this.now < this.#faultsEndAt && this.choose('message is lost', 20) === 1) return;
    this.#world.after(this.delay(), deliver);
  }

  #planOutage(): void {
    this.#world.after(1 + this.choose('time between outages', 2 * OUTAGE_TICKS_MAX), () => {
      const kind = this.choose('outage', 3);
      if (kind === 0 || this.now >= this.#faultsEndAt) return;
      const until = this.now + this.choose('outage length', OUTAGE_TICKS_MAX);
      if (kind === 1) this.pausedUntil = Math.max(this.pausedUntil, until);
      else this.#cutOffUntil = until;
      this.#planOutage();
    });
  }
}
