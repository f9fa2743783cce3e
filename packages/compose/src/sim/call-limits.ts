/**
 * Holds back simulated clients. Each write of unknown outcome multiplies the cost of a linearizability check. A member that
 * is cut off would collect most of them, and leave none for the members that make progress.
 */
import type { NodeId } from '@troupe/protocol';
import type { CheckTraits } from './workload.ts';

/** A member gets no further call while this many of its recent ones are unanswered. A crash may have lost older ones. */
const UNANSWERED = { max: 3, recentTicks: 1_000 } as const;

export interface LimitedCall {
  readonly member: NodeId;
  readonly key: string;
  readonly isRead: boolean;
}

export class CallLimits {
  readonly #clock: { readonly now: number };
  readonly #traits: CheckTraits;
  readonly #clients: number;
  /** The time of each unanswered call. */
  readonly #unanswered = new Map<LimitedCall, number>();
  /** The writes that are unanswered, or whose reply leaves their outcome open. */
  readonly #unknown = new Set<LimitedCall>();

  constructor(clock: { readonly now: number }, traits: CheckTraits, clients: number) {
    this.#clock = clock;
    this.#traits = traits;
    this.#clients = clients;
  }

  admits(next: LimitedCall): boolean {
    const since = this.#clock.now - UNANSWERED.recentTicks;
    const recent = [...this.#unanswered].filter(([call, at]) => call.member === next.member && at > since);
    return recent.length < Math.max(UNANSWERED.max, this.#clients) && this.canCheck(next);
  }

  /** Returns whether the workload's check can afford this call, should its outcome stay unknown. */
  canCheck({ key, isRead }: LimitedCall): boolean {
    const { isKeyed, unknownMax } = this.#traits;
    const unknown = [...this.#unknown].filter((call) => !isKeyed || call.key === key);
    return isRead || unknown.length < Math.max(unknownMax, this.#clients);
  }

  onCall(call: LimitedCall): void {
    this.#unanswered.set(call, this.#clock.now);
    if (!call.isRead) this.#unknown.add(call);
  }

  onReply(call: LimitedCall, isOutcomeKnown: boolean): void {
    this.#unanswered.delete(call);
    if (isOutcomeKnown) this.#unknown.delete(call);
  }
}
