/**
 * Compile-time checks for sendable values. Proxies are rejected only at run time. The methods of
 * a class count as unsendable, even if the class is registered.
 */

import type { Moved } from './marks.ts';

type Refused = ((...args: never[]) => unknown) | symbol | Promise<unknown> | WeakKeyed | WeakRef<object>;
type WeakKeyed = WeakMap<object, unknown> | WeakSet<object>;
type Whole =
  | string
  | number
  | boolean
  | bigint
  | null
  | undefined
  | Date
  | RegExp
  | ArrayBufferLike
  | URL
  | { readonly [Symbol.toStringTag]: `Temporal.${string}` }
  | ArrayBufferView
  | Error
  | Moved;

/**
 * `T` with `never` in place of each part that cannot be sent. Use it as a parameter type, as in `tell(value:
 * Sendable<T>)`. Parts of type `unknown` are checked only at run time.
 */
export type Sendable<T> = unknown extends T
  ? T
  : T extends Whole
    ? T
    : T extends Refused
      ? never
      : T extends ReadonlyMap<infer K, infer V>
        ? ReadonlyMap<Sendable<K>, Sendable<V>>
        : T extends ReadonlySet<infer M>
          ? ReadonlySet<Sendable<M>>
          : T extends object
            ? { [K in keyof T]: Sendable<T[K]> }
            : never;
