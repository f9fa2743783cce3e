/** The effects that a core can emit. */
import type { NodeId, Ticks } from './brand.ts';
import type { RequestId } from './event.ts';
import type { CoreShape } from './shape.ts';

/**
 * The `out` parameter of `Core.step`, through which a core acts on the outside world.
 *
 * The driver executes effects in order after `step` returns. Only `choose` and `buggify` return a result immediately. A
 * value passed to `out` must not share objects with state that the core will mutate later.
 */
export interface Effects<S extends CoreShape> {
  /**
   * Sends a message to this core on node `to`. A message to the local node also arrives as a later event.
   *
   * @param after The token of a persist that must be durable before the message leaves. Later sends do not wait for it.
   */
  send(to: NodeId, message: S['Message'], after?: S['Token']): void;
  /** Sets a timer that fires once, at least `delay` ticks from now. Replaces any active timer with the same name. */
  setTimer(timer: S['Timer'], delay: Ticks): void;
  /** Cancels a timer, even if it is already due. Does nothing if the timer is not set. */
  cancelTimer(timer: S['Timer']): void;
  /** Appends a durable record. A `persisted` or `persist-failed` event with this token follows, in call order. */
  persist(token: S['Token'], record: S['Record']): void;
  /** Declares that no later send will depend on this token, so the driver can forget that its persist failed. */
  forget(token: S['Token']): void;
  /** Passes a command to the local state machine. If there is a token, the result arrives as an `applied` event. */
  apply(command: S['Command'], token?: S['Token']): void;
  /** Replies to a request. Does nothing if `id` is `null`. */
  reply(id: RequestId | null, reply: S['Reply']): void;
  /** Notifies the layer above, or the application if this is the top layer. */
  indicate(indication: S['Indication']): void;
  /** Sends a request to the layer below. If there is a token, the reply arrives as a `replied` event. */
  request(request: S['LowerRequest'], token?: S['Token']): void;
  /**
   * Draws an integer from 0 to `n - 1`. Write the core so that 0, the default choice, selects the ordinary behaviour.
   */
  choose(label: string, n: number): number;
  /**
   * Returns whether to take a legal but rare path here, such as giving up early, sending twice or using a small batch.
   * It is occasionally true in simulation runs that enabled this label, during the fault phase. It is always false
   * elsewhere.
   *
   * @param label A constant string that names this decision.
   * @paper Zhou et al.: FoundationDB (SIGMOD 2021) §4
   */
  buggify(label: string): boolean;
  /**
   * Reports that bad or stale input was ignored. The driver counts calls by `reason`, which must be a constant string.
   */
  ignore(reason: string): void;
}

/** One call to an `Effects` method, represented as data for recorders, drivers and tests. */
export type Effect<S extends CoreShape> =
  | {
      readonly kind: 'send';
      readonly to: NodeId;
      readonly message: S['Message'];
      readonly after: S['Token'] | undefined;
    }
  | { readonly kind: 'set-timer'; readonly timer: S['Timer']; readonly delay: Ticks }
  | { readonly kind: 'cancel-timer'; readonly timer: S['Timer'] }
  | { readonly kind: 'persist'; readonly token: S['Token']; readonly record: S['Record'] }
  | { readonly kind: 'forget'; readonly token: S['Token'] }
  | { readonly kind: 'apply'; readonly command: S['Command']; readonly token: S['Token'] | undefined }
  | { readonly kind: 'reply'; readonly id: RequestId; readonly reply: S['Reply'] }
  | { readonly kind: 'indicate'; readonly indication: S['Indication'] }
  | { readonly kind: 'request'; readonly request: S['LowerRequest']; readonly token: S['Token'] | undefined }
  | { readonly kind: 'ignore'; readonly reason: string };
