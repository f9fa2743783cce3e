/**
 * Type-level links between requests and their replies. An `Answered` request carries its reply type in a phantom
 * property that does not exist at run time. Operators that forward a request therefore preserve its reply type.
 */

declare const reply: unique symbol;

/** A request type annotated with the type of its reply. Use `never` for a request that gets no reply. */
export type Answered<Request extends object, Reply> = Request & { readonly [reply]?: Reply };

/** `true` if at least one of these request types declares its reply type with `Answered`. */
export type IsTied<Requests> = true extends (Requests extends unknown ? HasReply<Requests> : never) ? true : false;
/** @internal */
type HasReply<Request> = typeof reply extends keyof Request ? true : false;

/** The reply type for `Given`, a member of the union `Requests`. Falls back to `Replies` if `Given` declares none. */
export type ReplyTo<Requests, Replies, Given> = Given extends unknown ? RepliesTo<Requests, Replies, Given> : never;
/** @internal */
type RepliesTo<Requests, Replies, Given> = Requests extends unknown
  ? Given extends Requests
    ? RepliesOf<Requests, Replies>
    : never
  : never;

/** The union of the reply types of `Requests`. A request that declares no reply type contributes `Replies`. */
export type RepliesOf<Requests, Replies> = Requests extends unknown
  ? Requests extends { readonly [reply]?: unknown }
    ? typeof reply extends keyof Requests
      ? Exclude<Requests[typeof reply], undefined>
      : Replies
    : Replies
  : never;

/** Gives the wrapper `Wrapped` the reply type of the `Request` inside it, plus the additional replies `More`. */
export type AnsweredAs<Request, Wrapped extends object, More = never> = typeof reply extends keyof Request
  ? Answered<Wrapped, RepliesOf<Request, never> | More>
  : Wrapped;
