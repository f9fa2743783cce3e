/** Adds typed calls to the handle of a service. */
import { Refusal } from '@troupe/actors';
import type { RepliesOf } from '@troupe/protocol';
import type { ClientOwner } from '@troupe/service-kit';
import { type ArgumentsOf, type HandlerRequest, RESERVED } from '../core/handlers.ts';
import { errorOf, type HandlerReply } from '../core/outcome.ts';

/** @internal */
type ValueOf<Reply> = Reply extends { readonly value: infer Value } ? Value : never;

/** The typed calls of a handle. */
export interface Asking<Requests, Options> {
  /** Has one method for each handler, which resolves with its result or rejects with its error. */
  readonly ask: {
    readonly [R in Extract<Requests, HandlerRequest> as R['handler']]: (
      ...call: ArgumentsOf<R['payload'], Options>
    ) => Promise<ValueOf<RepliesOf<R, HandlerReply>>>;
  };
}

/** The result of `defineProtocol` and `defineReplicated`. */
export interface ProtocolService<Handle, StartOptions, AttachOptions> {
  /** The name of the definition. */
  readonly name: string;
  /** Starts the members that belong to this process, and returns a handle. Closing the handle stops them. */
  start(owner: ClientOwner, options: StartOptions): Promise<Handle>;
  /** Opens a handle to the running service, from a system, an actor or an entity in any process. */
  attach(
    owner: ClientOwner,
    ...options: object extends AttachOptions ? [options?: AttachOptions] : [options: AttachOptions]
  ): Promise<Handle>;
}

/** It copies the payload before it returns. */
export type Send<Handle> = (handle: Handle, request: HandlerRequest, options?: object) => Promise<HandlerReply>;

/**
 * Returns a view of the handle. A property would not do, because entities share one handle through views of their own.
 *
 * @param methods add to those of the handle, or replace them
 */
export function withAsk<Handle extends object>(handle: Handle, send: Send<Handle>, methods: object = {}): never {
  const methodOf = (handler: string) => async (payload: unknown, options?: object) => {
    const reply = await send(handle, { handler, payload }, options);
    if (!('error' in reply)) return reply.value;
    const { error } = reply;
    throw error.code === 'TROUPE_REFUSED' ? new Refusal(error.message, error.data) : errorOf(error);
  };
  const isHandler = (name: string | symbol): name is string => typeof name === 'string' && !RESERVED.includes(name);
  const ask = new Proxy({}, { get: (empty, name) => (isHandler(name) ? methodOf(name) : Reflect.get(empty, name)) });
  return new Proxy(handle, {
    get(_handle, name) {
      if (Object.hasOwn(methods, name)) return Reflect.get(methods, name);
      const member: unknown = name === 'ask' ? ask : Reflect.get(handle, name);
      if (typeof member !== 'function' || name === 'constructor') return member;
      return member.bind(handle);
    },
  }) as never;
}
