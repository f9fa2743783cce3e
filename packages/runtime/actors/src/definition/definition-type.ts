/** The static type of an actor definition, which carries its argument, state and protocol. */

import type { Ref } from '../send/ref.ts';

declare const protocol: unique symbol;

/** An actor definition, as returned by `defineActor`. Pass it to `spawn`. */
export interface Definition<A extends readonly unknown[], S, P> {
  /** The name given to `defineActor`. */
  readonly name: string;
  /** The URL of the module that contains the definition. */
  readonly url: string;
  /** `url#name`, which identifies the definition on every node. */
  readonly key: string;
  readonly [protocol]?: (state: S, argument: A, protocol: P) => P;
}

/** An actor definition with any arguments, state and protocol. */
// biome-ignore lint/suspicious/noExplicitAny: any definition at all
export type AnyDefinition = Definition<any, any, any>;

/** The ref type of a definition: `RefOf<typeof Counter>`. */
export type RefOf<D> = D extends { readonly [protocol]?: (state: never, argument: never, protocol: never) => infer P }
  ? Ref<P>
  : never;
/** The protocol type of a definition: `ProtocolFrom<typeof Counter>`. */
export type ProtocolFrom<D> = D extends {
  readonly [protocol]?: (state: never, argument: never, protocol: never) => infer P;
}
  ? P
  : never;
