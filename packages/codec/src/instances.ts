/**
 * Converts instances of registered classes to a name and data, and back.
 *
 * A thread may receive an instance before it has registered the class: a spawn argument arrives before the actor's
 * module is imported, and the main node relays values that it never uses. Such an instance becomes a placeholder, which
 * can be sent on and throws when it is read. Copying or sending it to a thread that has the class restores the instance.
 */

import { type ClassCodec, classNamed, classOf, type Registration, unknownClass } from './classes.ts';
import { Refusal } from './refusal.ts';

export interface InstanceParts {
  /** The registered name of the class. */
  readonly name: string;
  readonly data: unknown;
}

const placeholders = new WeakMap<object, InstanceParts>();

export const isPlaceholder = (value: object): boolean => placeholders.has(value);

/** `value` must be a placeholder or have a registered codec. @throws Refusal if `encode` throws. */
export function takeInstanceApart(value: object): InstanceParts {
  const parts = placeholders.get(value);
  if (parts !== undefined) return parts;
  const { name, codec } = classOf(Object.getPrototypeOf(value) as object) as Registration;
  try {
    return { name, data: (codec as ClassCodec<object, unknown>).encode(value) };
  } catch (cause) {
    throw new Refusal(`an instance of '${name}' whose encode function threw`, 'See the cause.', undefined, cause);
  }
}

/** Returns a new instance, or a placeholder if the class is not registered. @throws Refusal if `decode` fails. */
export function newInstance(parts: InstanceParts): object {
  const codec = classNamed(parts.name)?.codec;
  if (codec === undefined) return newPlaceholder(parts);
  try {
    const instance: unknown = codec.decode(parts.data);
    if (typeof instance === 'object' && instance !== null) return instance;
    throw new TypeError(`decode must return an object, but returned ${typeof instance}.`);
  } catch (cause) {
    throw new Refusal(
      `an instance of '${parts.name}' whose decode function failed`,
      'See the cause.',
      undefined,
      cause,
    );
  }
}

function newPlaceholder(parts: InstanceParts): object {
  const placeholder = new Proxy(
    { unregisteredClass: parts.name },
    {
      get(target, key) {
        // Promises read `then` from every value that they resolve with.
        if (typeof key === 'symbol' || key === 'then' || Object.hasOwn(target, key)) return Reflect.get(target, key);
        throw unknownClass(parts.name);
      },
    },
  );
  placeholders.set(placeholder, parts);
  return placeholder;
}

/** The instances whose data is being traversed. An instance is created from its data, so the data cannot contain it. */
export class OpenInstances {
  private readonly open: object[] = [];

  /** @throws Refusal if `value` is part of its own data. */
  check(value: object): void {
    if (this.open.includes(value))
      throw new Refusal('an instance that contains itself', "Leave the cycle out in the class's encode function.");
  }

  /** Calls `visit`, which traverses the data of `value`. */
  within<R>(value: object, visit: () => R): R {
    this.open.push(value);
    try {
      return visit();
    } finally {
      this.open.pop();
    }
  }
}
