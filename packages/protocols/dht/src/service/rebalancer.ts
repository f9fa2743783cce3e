/** Paces the transfers of a ring transition and adds up their progress. Members pull one chunk for each request. */

import type { NodeId } from '@troupe/protocol';
import type { ClientHost } from '@troupe/service-kit';
import type { TransferProgress } from '../index.ts';
import type { MemberRefs } from './member-refs.ts';
import type { StoreSettings } from './options.ts';

/** The progress of a ring transition, summed over the members that receive data. */
export interface RebalanceProgress {
  readonly epoch: number;
  /** The ranges copied so far. A range counts once for each replica that it is copied from. */
  readonly done: number;
  /** The ranges to copy. This can grow until every member has reported. */
  readonly total: number;
  /** The keys that were copied to a member that lacked them. */
  readonly keys: number;
  readonly bytes: number;
}

/** The pause after a member did not answer, in milliseconds. */
const RETRY_DELAY = 200;

export class Rebalancer {
  readonly listeners: Set<(progress: RebalanceProgress) => void> = new Set();
  readonly #host: ClientHost;
  readonly #members: MemberRefs;
  readonly #timeout: number;
  readonly #bytesPerSecond: number;
  /** The members that wait for one of the `concurrency` slots. */
  readonly #waiting: (() => void)[] = [];
  #freeSlots: number;
  readonly #progress = new Map<NodeId, TransferProgress>();
  readonly #pulling = new Set<NodeId>();
  #epoch = 0;
  #isFinished = false;
  /** The time at which the bytes transferred so far are within the rate limit. */
  #readyAt = 0;

  constructor(host: ClientHost, members: MemberRefs, { throttle, core }: StoreSettings) {
    this.#host = host;
    this.#members = members;
    this.#timeout = 2 * core.timeoutTicks;
    this.#bytesPerSecond = throttle.bytesPerSecond;
    this.#freeSlots = throttle.concurrency;
  }

  /** The progress of the latest transition. */
  get progress(): RebalanceProgress {
    const sum = (field: 'done' | 'total' | 'keys' | 'bytes'): number =>
      this.#progress.values().reduce((total, progress) => total + progress[field], 0);
    return { epoch: this.#epoch, done: sum('done'), total: sum('total'), keys: sum('keys'), bytes: sum('bytes') };
  }

  /** Abandons the transfers of earlier epochs. Members start their transfers again at each epoch. */
  begin(epoch: number): void {
    this.#epoch = epoch;
    this.#isFinished = false;
    this.#progress.clear();
  }

  /** Records a member's progress, and keeps requesting chunks from it until it is done. */
  report(member: NodeId, progress: TransferProgress): void {
    if (progress.epoch !== this.#epoch || progress.total === 0) return;
    // A member that restarts after it was ready begins again, and abandons that transfer when the transition ends.
    if (this.#isFinished && progress.done < progress.total) return;
    const bytes = Math.max(0, progress.bytes - (this.#progress.get(member)?.bytes ?? 0));
    this.#readyAt = Math.max(this.#readyAt, this.#host.now()) + (1_000 * bytes) / this.#bytesPerSecond;
    this.#progress.set(member, progress);
    for (const listener of this.listeners) listener(this.progress);
    // The loop rejects only when the system ends.
    if (!this.#pulling.has(member)) this.#pullAll(member).catch(() => {});
  }

  /** Every member is ready. The reply to a member's last request may still be in flight. */
  finish(): void {
    this.#isFinished = true;
    for (const [member, progress] of this.#progress) {
      if (progress.done < progress.total) this.report(member, { ...progress, done: progress.total });
    }
  }

  stop(): void {
    this.begin(-1);
  }

  #needsMore(member: NodeId): boolean {
    const progress = this.#progress.get(member);
    return progress !== undefined && progress.done < progress.total;
  }

  async #pullAll(member: NodeId): Promise<void> {
    this.#pulling.add(member);
    while (this.#needsMore(member)) {
      if (--this.#freeSlots < 0) await new Promise<void>((resolve) => this.#waiting.push(resolve));
      await this.#pullChunk(member)
        .finally(() => {
          this.#freeSlots++;
          this.#waiting.shift()?.();
        })
        .catch(() => this.#host.sleep(RETRY_DELAY));
    }
    this.#pulling.delete(member);
  }

  async #pullChunk(member: NodeId): Promise<void> {
    const delay = this.#readyAt - this.#host.now();
    if (delay > 0) await this.#host.sleep(delay);
    if (!this.#needsMore(member)) return;
    const progress = await this.#members.ask<TransferProgress>(
      member,
      { kind: 'transfer' },
      { timeout: this.#timeout },
    );
    // A member that has restarted or is at another epoch answers immediately.
    if (progress.epoch !== this.#epoch || progress.total === 0) await this.#host.sleep(RETRY_DELAY);
    this.report(member, progress);
  }
}
