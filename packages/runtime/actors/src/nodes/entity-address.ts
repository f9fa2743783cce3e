/**
 * The ref of an entity. The kernel defines it, so that messages can carry it to any node. `troupe/entity` supplies its
 * methods.
 */

import { TroupeError } from '@troupe/protocol';
import type { Kernel } from '../kernel/kernel.ts';

/** What a ref knows about its entity's definition. */
export interface EntityInterface {
  /** The name of the definition. */
  readonly name: string;
  /** The handlers that take tells and asks. */
  readonly kinds: readonly string[];
  /** The streaming handlers. */
  readonly streams: readonly string[];
  /** Whether the entity is stored. */
  readonly isDurable: boolean;
}

interface EntityMethods {
  bind(target: EntityAddress, verb: 'tell' | 'ask' | 'send' | 'stream'): object;
  room(target: EntityAddress): Promise<void>;
}

const TAG = 'entity';

/** The ref of an entity. */
export class EntityAddress {
  /** Set when `troupe/entity` is first used on this thread. */
  static methods: EntityMethods | undefined = undefined;
  readonly #kernel: Kernel;
  readonly #definition: EntityInterface;
  readonly #owner: object | undefined;
  readonly key: string;

  constructor(kernel: Kernel, definition: EntityInterface, key: string, owner?: object) {
    this.#owner = owner;
    this.#kernel = kernel;
    this.#definition = definition;
    this.key = key;
  }

  /** Whether the data of a ref in a message is that of an entity. */
  static isData(data: unknown): data is readonly unknown[] {
    return Array.isArray(data) && data[0] === TAG;
  }

  /** @throws TROUPE_FRAME_MALFORMED */
  static decode(kernel: Kernel, [, name, key, kinds, streams, isDurable]: readonly unknown[]): EntityAddress {
    if (typeof name === 'string' && typeof key === 'string' && areNames(kinds) && areNames(streams))
      return new EntityAddress(kernel, { name, kinds, streams, isDurable: isDurable === true }, key);
    throw new TroupeError('TROUPE_FRAME_MALFORMED', 'Received a malformed ref of an entity.');
  }

  get kernel(): Kernel {
    return this.#kernel;
  }

  get definition(): EntityInterface {
    return this.#definition;
  }

  /** Identifies the actor or handler that got this ref. A ref in a message has no owner. */
  get owner(): object | undefined {
    return this.#owner;
  }

  get tell(): object {
    return methods().bind(this, 'tell');
  }

  get ask(): object {
    return methods().bind(this, 'ask');
  }

  get send(): object {
    return methods().bind(this, 'send');
  }

  get stream(): object {
    return methods().bind(this, 'stream');
  }

  room(): Promise<void> {
    return methods().room(this);
  }

  toData(): readonly unknown[] {
    const { name, kinds, streams, isDurable } = this.#definition;
    return [TAG, name, this.key, kinds, streams, isDurable];
  }

  toString(): string {
    return `${this.#definition.name} ${JSON.stringify(this.key.slice(0, 64))}`;
  }
}

function methods(): EntityMethods {
  if (EntityAddress.methods !== undefined) return EntityAddress.methods;
  throw new TroupeError(
    'TROUPE_DEFINITION_MISSING',
    'Cannot use the ref of an entity on a thread that has not loaded entities. Import its definition, and call entity.start.',
  );
}

const areNames = (value: unknown): value is readonly string[] =>
  Array.isArray(value) && value.every((name) => typeof name === 'string');
