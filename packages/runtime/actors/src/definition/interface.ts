/**
 * The message kinds of an actor, and the `tell`, `ask` and `stream` facade classes generated from them once per
 * definition. A serialized ref includes its kinds, so it also works in a thread that never loaded the definition.
 */

import { actorError } from '../errors.ts';
import type { ActorRef } from '../send/ref.ts';
import { tell } from '../send/send.ts';

/** A symbol, so that it cannot collide with the name of a handler. */
const TARGET: unique symbol = Symbol('target');
interface Facade {
  readonly [TARGET]: ActorRef;
}
type FacadeClass = new (ref: ActorRef) => object;

/** The interfaces of definitions that this thread has loaded. */
const own = new Map<string, Interface>();
/** Interfaces known only from refs that other threads sent, oldest first. */
const foreign = new Map<string, Interface>();
/** The foreign interfaces that come from a snapshot, and whose definitions may have changed since. */
const outdated = new WeakSet<Interface>();
/** Beyond this limit the oldest entry is evicted. It is recreated if it is needed again. */
const FOREIGN_MAX = 4_096;

// `then` would make a facade look like a promise; the others would shadow what every object has.
export const RESERVED_KINDS: ReadonlySet<string> = new Set([
  'then',
  'constructor',
  '__proto__',
  'toString',
  'valueOf',
  'toJSON',
]);

export const isKindName = (kind: unknown): kind is string => typeof kind === 'string' && !RESERVED_KINDS.has(kind);

export class Interface {
  readonly key: string;
  readonly kinds: readonly string[];
  readonly streams: readonly number[];
  readonly Tell: FacadeClass;
  readonly Ask: FacadeClass;
  readonly Stream: FacadeClass;

  private constructor(key: string, kinds: readonly string[], streams: readonly number[]) {
    this.key = key;
    this.kinds = kinds;
    this.streams = streams;
    this.Tell = facade(
      this,
      'tell',
      (kind) =>
        function (this: Facade, payload: unknown) {
          tell(targetOf(this), kind, payload);
        },
    );
    this.Ask = facade(
      this,
      'ask',
      (kind) =>
        function (this: Facade, payload: unknown, options: unknown) {
          const ref = targetOf(this);
          return ref.kernel.asks.ask(ref, kind, payload, options as never);
        },
    );
    this.Stream = facade(
      this,
      'stream',
      (kind) =>
        function (this: Facade, payload: unknown, options: unknown) {
          const ref = targetOf(this);
          return ref.kernel.ports.streams.read(ref, kind, payload, options as never);
        },
    );
  }

  /** Registers the interface of a local definition, replacing any that was learned from a remote ref. */
  static define(key: string, kinds: readonly string[], streams: readonly number[]): Interface {
    const cached = foreign.get(key);
    foreign.delete(key);
    const made = cached?.is(kinds, streams) ? cached : new Interface(key, kinds, streams);
    outdated.delete(made);
    own.set(key, made);
    return made;
  }

  /**
   * Returns the interned interface for a key. If the kinds differ (another version of the module), returns a separate
   * one.
   */
  static of(key: string, kinds: readonly string[], streams: readonly number[]): Interface {
    const known = Interface.find(key);
    if (known?.is(kinds, streams)) return known;
    const made = new Interface(key, kinds, streams);
    if (known !== undefined && !outdated.has(known)) return made;
    if (foreign.size >= FOREIGN_MAX) foreign.delete(foreign.keys().next().value as string);
    foreign.set(key, made);
    return made;
  }

  /** Like `of`, for the stopped actors in a snapshot. The interface is interned only until another version appears. */
  static ofStopped(key: string, kinds: readonly string[], streams: readonly number[]): Interface {
    const isKnown = Interface.find(key) !== undefined;
    const of = Interface.of(key, kinds, streams);
    if (!isKnown) outdated.add(of);
    return of;
  }

  /** Looks up an interface by key alone, without comparing kinds. */
  static find(key: string): Interface | undefined {
    return own.get(key) ?? foreign.get(key);
  }

  is(kinds: readonly unknown[], streams: readonly unknown[]): boolean {
    return sameItems(this.kinds, kinds) && sameItems(this.streams, streams);
  }

  get name(): string {
    return this.key.slice(this.key.lastIndexOf('#') + 1);
  }
}

const targetOf = (facade: Facade | undefined): ActorRef => facade?.[TARGET] ?? detached();

function detached(): never {
  throw actorError(
    'TROUPE_OPTION_INVALID',
    'Cannot send a message: the method was called without its ref. Pass `(payload) => ref.ask.kind(payload)` instead of `ref.ask.kind`.',
  );
}

function sameItems(a: readonly unknown[], b: readonly unknown[]): boolean {
  return a === b || (a.length === b.length && a.every((item, i) => item === b[i]));
}

function facade(
  of: Interface,
  verb: 'tell' | 'ask' | 'stream',
  method: (kind: number) => (this: Facade, payload: unknown, options: unknown) => unknown,
): FacadeClass {
  class Made implements Facade {
    readonly [TARGET]: ActorRef;
    constructor(ref: ActorRef) {
      this[TARGET] = ref;
    }
  }
  for (const [index, kind] of of.kinds.entries()) {
    // Any kind may turn out to be a stream. See `stream/opening.ts`.
    if (verb !== 'stream' && of.streams.includes(index)) continue;
    Object.defineProperty(Made.prototype, kind, { value: method(index), enumerable: true });
  }
  // Only unknown handler names reach this proxy. It replaces "is not a function" with a helpful error.
  Object.setPrototypeOf(
    Made.prototype,
    new Proxy(Object.prototype, {
      get(target, property, receiver) {
        if (typeof property === 'symbol' || property in target || property === 'then' || property === 'toJSON')
          return Reflect.get(target, property, receiver);
        throw unknownHandler(of, verb, property);
      },
    }),
  );
  return Made;
}

export function unknownHandler(
  of: { readonly key: string; readonly kinds: readonly string[]; readonly streams: readonly number[] },
  verb: string,
  kind: string,
): Error {
  const index = of.kinds.indexOf(kind);
  const hint =
    index < 0
      ? ''
      : of.streams.includes(index)
        ? ` '${kind}' is a stream: use ref.stream.${kind}.`
        : ` '${kind}' is not a stream: use ref.tell.${kind} or ref.ask.${kind}.`;
  const usable = of.kinds.filter((_, i) => of.streams.includes(i) === (verb === 'stream'));
  return actorError(
    'TROUPE_UNKNOWN_HANDLER',
    `Cannot ${verb} '${kind}': the handlers available for ${verb} in ${of.key} are [${usable.join(', ')}].${hint}`,
    { definition: of.key, verb, kind, kinds: [...of.kinds] },
  );
}
