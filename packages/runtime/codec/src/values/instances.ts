/** The codec's handling of registered classes. See `registerClass`. */

import { type InstanceParts, instanceFrom, instanceParts } from '@troupe/protocol';
import { Refusal } from './refusal.ts';

/** @throws Refusal if the class's `encode` function throws. */
export function takeInstanceApart(value: object): InstanceParts {
  try {
    return instanceParts(value);
  } catch (cause) {
    throw new Refusal('an instance whose encode function threw', 'See the cause.', undefined, cause);
  }
}

/** @throws Refusal if the class's `decode` function fails. */
export function newInstance(parts: InstanceParts): object {
  try {
    return instanceFrom(parts);
  } catch (cause) {
    throw new Refusal(
      `an instance of '${parts.name}' whose decode function failed`,
      'See the cause.',
      undefined,
      cause,
    );
  }
}

/** The instances whose data is being traversed. An instance is created from its data, so the data cannot contain it. */
export class OpenInstances {
  /** How many instances have been traversed. */
  count = 0;
  private readonly open: object[] = [];

  /** @throws Refusal if `value` is part of its own data. */
  check(value: object): void {
    if (this.open.includes(value))
      throw new Refusal('an instance that contains itself', "Leave the cycle out in the class's encode function.");
  }

  /** Calls `visit`, which traverses the data of `value`. */
  within<R>(value: object, visit: () => R): R {
    this.count++;
    this.open.push(value);
    try {
      return visit();
    } finally {
      this.open.pop();
    }
  }
}
