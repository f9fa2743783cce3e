/**
 * Direct access to Node's async context, because every async handler needs a context of its own.
 *
 * Node.js keeps the stores of all `AsyncLocalStorage`s in a *frame*, a map that it copies on every change. The public
 * way to start a fresh frame creates a map and enters an `AsyncResource`, which is a quarter of the cost of an async
 * message. Frames are not a public API, so they are tested before use, and `asyncScope` works without them.
 */

import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';

/** The static methods of Node's `AsyncContextFrame`. */
export interface Frames {
  current(): unknown;
  set(frame: unknown): void;
}

/** A frame in which one storage has a store. It has the methods that Node.js calls on an existing frame. */
export class SingleStoreFrame {
  declare private readonly storage: object;
  declare private readonly store: object;

  constructor(storage: object, store: object) {
    this.storage = storage;
    this.store = store;
  }

  has(storage: object): boolean {
    return storage === this.storage;
  }

  get(storage: object): object | undefined {
    return storage === this.storage ? this.store : undefined;
  }

  /** Only other storages are ever disabled, and they have no store here. */
  disable(): void {}

  [Symbol.iterator](): Iterator<readonly [object, object]> {
    return [[this.storage, this.store] as const].values();
  }
}

/** Returns the runtime's frames if they work with `SingleStoreFrame`. Call it in a context that is discarded afterwards. */
export function findFrames(): Frames | undefined {
  const storage = new AsyncLocalStorage<object>();
  try {
    const resource = storage.run(storage, () => new AsyncResource('Troupe', { requireManualDestroy: true }));
    const frames: Frames = Object.getOwnPropertySymbols(resource)
      .map((key) => Reflect.get(resource, key))
      .find((value) => value?.get?.(storage) === storage).constructor;
    return acceptsSingleStoreFrame(frames) ? frames : undefined;
  } catch {
    return undefined;
  }
}

/** Calls the methods of `AsyncLocalStorage` in a `SingleStoreFrame`, and checks their results. */
function acceptsSingleStoreFrame(frames: Frames): boolean {
  const [own, other] = [new AsyncLocalStorage<object>(), new AsyncLocalStorage<object>()];
  const frame = new SingleStoreFrame(own, own);
  const sees = (store: object | undefined): boolean => own.getStore() === own && other.getStore() === store;
  const checks = [
    () => frames.current() === frame && sees(undefined),
    () => other.run(other, sees, other) && sees(undefined),
    () => other.exit(sees, undefined),
    () => other.run(other, AsyncLocalStorage.snapshot(), sees, undefined),
    () => {
      other.disable();
      other.enterWith(other);
      return frames.current() !== frame && sees(other);
    },
  ];
  return checks.every((check) => {
    frames.set(frame);
    return check();
  });
}
