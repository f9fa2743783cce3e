import type { CallOrder } from './call-order.ts';
import type { PendingCall } from './pending-call.ts';

/** What a `Dispatcher` needs to know about the calls that it carries. */
export interface Work<Request, Reply, Answer> {
  /** Whether anything may be sent yet. Call `Dispatcher.schedule` when this becomes true. */
  isReady(): boolean;
  /** Builds a request. It may fail some calls, and returns those that the request contains, in order. */
  requestOf(items: readonly PendingCall[]): { readonly request: Request; readonly items: readonly PendingCall[] };
  /** Splits a reply into one answer per call. */
  answersIn(reply: Reply): ArrayLike<Answer>;
  /** Settles a call, or returns false to have it resent. `answer` is undefined if the reply was incomplete. */
  done(item: PendingCall, answer: Answer | undefined): boolean;
  /** Whether the caller must be notified when an unanswered call may have taken effect. */
  readonly hasEffects: boolean;
  /**
   * Whether any replica can answer. An unresponsive replica is then skipped, even if it leads.
   *
   * @default false
   */
  readonly isForAnyMember?: boolean;
  /** Whether a call waits until the unknown outcomes before it are settled. @default false */
  readonly waitsForOutcomes?: boolean;
  /** The order that the calls take part in, if any. */
  readonly order?: CallOrder | undefined;
  /** Returns the user's command or query in a call's data. By default it is the data itself. */
  callIn?(data: unknown): unknown;
  /** Called before a call fails with an unknown outcome. */
  onUnknownOutcome?(item: PendingCall): void;
  /** Called when an attempt has failed, before its calls are resent. It may fail them instead. `sentAt` is on the scheduler's clock. */
  onFailedAttempt?(items: readonly PendingCall[], cause: unknown, sentAt: number): void;
}
