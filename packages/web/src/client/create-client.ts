import type { Route, Routes } from '../contract.ts';
import { call } from './call.ts';
import { Connection } from './connection.ts';
import { type CallOptions, type ClientOptions, checkedTimeout, type FollowOptions, optionInvalid } from './options.ts';
import { Reader } from './reader.ts';
import { copyOf, createTransport } from './transport.ts';

/** @internal */
type Arguments<Input, Options> = undefined extends Input
  ? [input?: Input, options?: Options]
  : [input: Input, options?: Options];

/** @internal */
type Methods<Group, Verb extends 'ask' | 'follow' | 'stream'> = {
  readonly [Name in keyof Group as Group[Name] extends { readonly verb: Verb }
    ? Name
    : never]: Group[Name] extends Route<Verb, infer Input, infer Output>
    ? Verb extends 'ask'
      ? (...args: Arguments<Input, CallOptions>) => Promise<Output>
      : (
          ...args: Arguments<Input, FollowOptions>
        ) => AsyncIterableIterator<Output> & { return(): Promise<IteratorResult<Output>> }
    : never;
};

/** The routes of one group, for one key. Their errors are `GatewayError`s. */
export interface ClientRef<Group> {
  /** Makes a call, and retries it until its timeout. Concurrent calls can be applied in any order. */
  readonly ask: Methods<Group, 'ask'>;
  /** Follows events, a view or progress. These streams open at the first read, share a connection, and reconnect. */
  readonly follow: Methods<Group, 'follow'>;
  /** Reads a streaming handler on its own connection. It fails with TROUPE_WEB_UNAVAILABLE if that is cut. */
  readonly stream: Methods<Group, 'stream'>;
}

/** A client of the gateway `G`. It has a function for each group of routes, which takes a key. */
export type Client<G extends { readonly routes: Routes }> = {
  readonly [Group in keyof G['routes']]: (key: string) => ClientRef<G['routes'][Group]>;
};

/**
 * Creates a client. Pass the type of the server's gateway as the type argument. A client holds a connection only while
 * it has streams, so it need not be closed.
 *
 * @throws TROUPE_OPTION_INVALID
 */
export function createClient<G extends { readonly routes: Routes }>(options: ClientOptions): Client<G> {
  const transport = createTransport(options ?? {});
  const timeout = checkedTimeout(options.timeout);
  const shared = new Connection(transport);
  return byName((group) => (key: string) => {
    if (typeof key !== 'string') throw optionInvalid(`Expected the key of '${group}' to be a string, got ${key}.`);
    const readers = (verb: 'follow' | 'stream'): object =>
      byName((name) => (input: unknown, given: FollowOptions = {}) => {
        const connection = verb === 'follow' ? shared : new Connection(transport);
        return new Reader(connection, { verb, group, name, key, input: copyOf(input), cursor: undefined }, given);
      });
    const ask = byName((name) => async (input: unknown, given?: CallOptions) => {
      const limits = { ...given, timeout: given?.timeout ?? timeout };
      return await call(transport, ['ask', group, name], { key, input: copyOf(input) }, limits);
    });
    return { ask, follow: readers('follow'), stream: readers('stream') };
  }) as Client<G>;
}

const byName = (make: (name: string) => unknown): object =>
  new Proxy(
    {},
    {
      get: (target, name) =>
        typeof name === 'symbol' || name === 'then' || name === 'toJSON' || name in target
          ? Reflect.get(target, name)
          : make(name),
    },
  );
