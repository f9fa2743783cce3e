/** The events that a core can receive. */
import type { Brand, NodeId, Ticks } from './brand.ts';
import type { Name } from './name.ts';
import type { AnyShape, CoreShape } from './shape.ts';

/** @internal */
type When<Payload, E> = [Payload] extends [never] ? never : E;

/**
 * Identifies a request until its reply. It is a number from the driver or a token from the layer above. Treat it as
 * opaque.
 */
export type RequestId = Brand<number, 'RequestId'> | Name;

/**
 * An input to `Core.step`. The union omits events whose payload type is `never` in the shape `S`.
 *
 * Every event has `now`, the driver's time in ticks. It is a core's only source of time, and never decreases within an
 * incarnation.
 */
export type Event<S extends CoreShape> =
  | StartEvent
  | When<S['Message'], MessageEvent<S['Message']>>
  | When<S['Timer'], TimeoutEvent<S['Timer']>>
  | When<S['Request'], RequestEvent<S['Request']>>
  | When<S['Record'], PersistedEvent<S['Token']> | PersistFailedEvent<S['Token']>>
  | When<S['Result'], AppliedEvent<S['Token'], S['Result']>>
  | When<S['LowerIndication'], IndicationEvent<S['LowerIndication']>>
  | When<S['LowerReply'], RepliedEvent<S['Token'], S['LowerReply']>>;

export type AnyEvent = Event<AnyShape>;

/** The first event of every incarnation. `restarted` is true if this node has had an earlier incarnation. */
export interface StartEvent {
  readonly kind: 'start';
  readonly now: Ticks;
  readonly restarted: boolean;
}

/** Delivers a message that the same core sent from node `from`. */
export interface MessageEvent<Message> {
  readonly kind: 'message';
  readonly now: Ticks;
  readonly from: NodeId;
  readonly message: Message;
}

/** Reports that a timer set with `out.setTimer` has fired. */
export interface TimeoutEvent<Timer> {
  readonly kind: 'timeout';
  readonly now: Ticks;
  readonly timer: Timer;
}

/** Delivers a request from the layer above or from the application. `id` is `null` if the caller wants no reply. */
export interface RequestEvent<Request> {
  readonly kind: 'request';
  readonly now: Ticks;
  readonly id: RequestId | null;
  readonly request: Request;
}

/** Reports that the record with this token is durable, as is every earlier record that was not reported as failed. */
export interface PersistedEvent<Token> {
  readonly kind: 'persisted';
  readonly now: Ticks;
  readonly token: Token;
}

/** Reports that a write failed. The record may or may not survive a crash. Sends that waited for it are dropped. */
export interface PersistFailedEvent<Token> {
  readonly kind: 'persist-failed';
  readonly now: Ticks;
  readonly token: Token;
  readonly reason: string;
}

/** Delivers the local state machine's result for an `apply` that had a token. */
export interface AppliedEvent<Token, Result> {
  readonly kind: 'applied';
  readonly now: Ticks;
  readonly token: Token;
  readonly result: Result;
}

/** Delivers an indication from the layer below. */
export interface IndicationEvent<Indication> {
  readonly kind: 'indication';
  readonly now: Ticks;
  readonly indication: Indication;
}

/** Delivers the lower layer's reply to a `request` that had a token. */
export interface RepliedEvent<Token, Reply> {
  readonly kind: 'replied';
  readonly now: Ticks;
  readonly token: Token;
  readonly reply: Reply;
}
