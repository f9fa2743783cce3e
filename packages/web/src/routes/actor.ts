import type { AnyDefinition, Ref, Streams, System, Tell } from '@troupe/actors';
import { optionInvalid } from '@troupe/actors';
import type { ActorRef } from '@troupe/actors/host';
import { clientHost } from '@troupe/service-kit';
import type { Route } from '../contract.ts';
import { webError } from '../errors.ts';
import { callRoute, guardOf, itemsOf, type RouteInput, streamRoute } from './route.ts';

/** @internal */
export type PayloadOf<Handler> = Handler extends (...args: infer A) => unknown ? A[0] : never;
/** @internal */
export type ReplyOf<Handler> = Handler extends (...args: never) => infer R ? Awaited<R> : never;
/** @internal */
export type YieldOf<Handler> = ReplyOf<Handler> extends AsyncIterable<infer T> ? T : never;

/** Makes routes to the handlers of actors or entities with the protocol `P`. */
export interface HandlerRoutes<User, P> {
  /** Exposes a handler. A retried call to an entity applies once, and a call to a plain actor is not retried. */
  ask<K extends keyof Tell<P> & keyof P, Input = undefined, Parsed = undefined>(
    handler: K,
    ...input: RouteInput<User, Input, Parsed, PayloadOf<P[K]>>
  ): Route<'ask', NoInfer<Input>, ReplyOf<P[K]>>;
  /** Exposes a streaming handler. Each reader has its own connection, and gets an error if that is cut. */
  stream<K extends keyof Streams<P> & keyof P, Input = undefined, Parsed = undefined>(
    handler: K,
    ...input: RouteInput<User, Input, Parsed, PayloadOf<P[K]>>
  ): Route<'stream', NoInfer<Input>, YieldOf<P[K]>>;
  /**
   * Exposes a streaming handler that is safe to start again, such as one for live events. It uses the client's shared
   * connection, and restarts whenever that reconnects. Values in between are missed.
   */
  follow<K extends keyof Streams<P> & keyof P, Input = undefined, Parsed = undefined>(
    handler: K,
    ...input: RouteInput<User, Input, Parsed, PayloadOf<P[K]>>
  ): Route<'follow', NoInfer<Input>, YieldOf<P[K]>>;
}

/** A ref whose handler names are known only at run time. */
export interface UntypedRef {
  readonly ask: Record<Handler, (payload: unknown, options: object) => Promise<unknown>>;
  readonly stream: Record<Handler, (payload: unknown, options: object) => AsyncIterable<unknown>>;
}

/** Represents any handler's name. */
export type Handler = 'handler';

export function actorRoutes(system: System, definition: AnyDefinition, authorize: unknown): object {
  if (typeof definition?.key !== 'string') throw optionInvalid('the definition', 'one made by defineActor', definition);
  function isExposed(ref: Ref<unknown>): boolean {
    const { key, name } = (ref as unknown as ActorRef).interface;
    // The key contains a module's URL, which can differ in another process.
    return clientHost(system).isRemote(ref) ? name === definition.name : key === definition.key;
  }
  async function find(name: string): Promise<UntypedRef> {
    const ref = await system.whereis(name);
    // All actors share one namespace, so a client could otherwise name one with another definition.
    if (ref !== undefined && isExposed(ref)) return ref as never;
    throw webError('TROUPE_WEB_NOT_FOUND', `No such actor has the name ${JSON.stringify(name)}.`);
  }
  const streaming =
    (verb: 'follow' | 'stream') =>
    (handler: Handler, ...input: unknown[]) =>
      streamRoute(verb, guardOf(authorize, input), async function* ({ key, payload }, signal) {
        yield* itemsOf((await find(key)).stream[handler](payload, { signal }));
      });
  return {
    ask: (handler: Handler, ...input: unknown[]) =>
      callRoute(
        guardOf(authorize, input),
        async ({ key, payload }, { timeout }) => (await find(key)).ask[handler](payload, { timeout }),
        false,
      ),
    stream: streaming('stream'),
    follow: streaming('follow'),
  };
}
