/** Request ids for simulated systems. */
import type { Brand } from './brand.ts';

/**
 * Assigns small, deterministic ids to the requests of a simulated system.
 *
 * A node's options may contain restored state that still owes replies. For example:
 * 1. A system receives request 0, and a snapshot is taken.
 * 2. A new system is restored from the snapshot and receives its own request 0.
 * 3. It replies to the old request, and the reply is mistaken for the new one.
 *
 * To prevent this, numbers that occur in the options are skipped.
 */
export class RequestNumbers {
  readonly #taken = new Set<string>();
  #next = 0;

  /** Excludes every number that occurs in `given`. Call it with a node's options before the node's first request. */
  avoid(given: unknown): void {
    for (const digits of (JSON.stringify(given, listed) ?? '').match(/(?<!\w)\d+/g) ?? []) this.#taken.add(digits);
  }

  /** Returns the next unused id. */
  next(): Brand<number, 'RequestId'> {
    while (this.#taken.has(`${this.#next}`)) this.#next++;
    return this.#next++ as Brand<number, 'RequestId'>;
  }
}

/** A `JSON.stringify` replacer that expands Maps and Sets and omits values that cannot hold a request id. */
function listed(_key: string, part: unknown): unknown {
  if (part instanceof Map || part instanceof Set) return [...part];
  return typeof part === 'bigint' || ArrayBuffer.isView(part) ? null : part;
}
