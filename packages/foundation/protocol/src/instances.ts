/**
 * Converts instances of registered classes to a name and data, and back. The codec and the plain data functions use it.
 *
 * A thread may receive an instance before it has registered the class: a spawn argument arrives before the actor's
 * module is imported, and the main node relays values that it never uses. Such an instance becomes a placeholder, which
 * can be sent on and throws when it is read. Copying it on a thread that has the class restores the instance.
 */

import { type ClassCodec, classNamed, classOf, type Registration } from './classes.ts';
import { TroupeError } from './error.ts';

/** An instance of a registered class in its sendable form. */
export interface InstanceParts {
  /** The registered name of the class. */
  readonly name: string;
  /** The result of the class's `encode` function. */
  readonly data: unknown;
}

class UnregisteredInstance {
  readonly registeredName: string;

  constructor(name: string) {
    this.registeredName = name;
  }
}

const placeholders = new WeakMap<object, InstanceParts>();

/** Returns whether `value` stands for an instance of a class that was not registered when it arrived. */
export const isPlaceholder = (value: object): boolean => placeholders.has(value);

/** Returns whether `value` is a placeholder, or an instance of a class that was registered with a codec. */
export function isInstance(value: object): boolean {
  const prototype = Object.getPrototypeOf(value) as object | null;
  return placeholders.has(value) || (prototype !== null && classOf(prototype)?.codec !== undefined);
}

/** Returns the name and data of a value for which `isInstance` holds. @throws Any error of the `encode` function. */
export function instanceParts(value: object): InstanceParts {
  const parts = placeholders.get(value);
  return parts ?? active?.partsOf(value) ?? encodeInstance(value);
}

function encodeInstance(value: object): InstanceParts {
  const { name, codec } = classOf(Object.getPrototypeOf(value) as object) as Registration;
  return { name, data: (codec as ClassCodec<object, unknown>).encode(value) };
}

/** Set only during a synchronous call. */
let active: EncodedInstances | undefined;

/** Remembers the data of instances, so that a value can be traversed several times with one `encode` call for each. */
export class EncodedInstances {
  readonly #onEncoded: () => void;
  #parts: Map<object, InstanceParts> | undefined = undefined;

  /** @param onEncoded called after each `encode` call */
  constructor(onEncoded: () => void) {
    this.#onEncoded = onEncoded;
  }

  /** Calls `traverse`, in which `instanceParts` uses this memory. The instances must not change between calls. */
  during<R>(traverse: () => R): R {
    const outer = active;
    active = this;
    try {
      return traverse();
    } finally {
      active = outer;
    }
  }

  partsOf(value: object): InstanceParts {
    let parts = this.#parts?.get(value);
    if (parts !== undefined) return parts;
    // The function may itself copy or encode an instance, and change it in between.
    active = undefined;
    try {
      parts = encodeInstance(value);
    } finally {
      active = this;
    }
    (this.#parts ??= new Map()).set(value, parts);
    this.#onEncoded();
    return parts;
  }
}

/** Returns a new instance, or a placeholder if the class is not registered. @throws Any error of the `decode` function. */
export function instanceFrom(parts: InstanceParts): object {
  const codec = classNamed(parts.name)?.codec;
  if (codec === undefined) return newPlaceholder(parts);
  const instance: unknown = codec.decode(parts.data);
  if (typeof instance === 'object' && instance !== null) return instance;
  throw new TypeError(`The decode function of '${parts.name}' must return an object, but returned ${typeof instance}.`);
}

function newPlaceholder(parts: InstanceParts): object {
  const { name } = parts;
  const placeholder = new Proxy(new UnregisteredInstance(name), {
    get(target, key) {
      // Promises read `then` from every value that they resolve with.
      if (typeof key === 'symbol' || key === 'then' || key === 'constructor' || Object.hasOwn(target, key))
        return Reflect.get(target, key);
      throw new TroupeError(
        'TROUPE_CLASS_UNKNOWN',
        `Cannot use an instance of the class '${name}', because this thread has not registered it. Call registerClass in a module that the receiver imports.`,
        { data: { name } },
      );
    },
  });
  placeholders.set(placeholder, parts);
  return placeholder;
}

/**
 * Returns whether a prototype is empty and has no prototype itself. Parsers such as Fastify's use one as a faster
 * `Object.create(null)`, and their objects behave the same.
 */
export function inheritsNothing(prototype: object): boolean {
  return Object.getPrototypeOf(prototype) === null && Reflect.ownKeys(prototype).length === 0;
}
