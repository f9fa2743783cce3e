/** An asynchronous wrapper around `Snowflake`, which does not read a clock or wait by itself. */

import { setTimeout as delay } from 'node:timers/promises';
import type { Context, RefOf } from '@troupe/actors';
import { currentProcess } from '@troupe/actors/host';
import { SNOWFLAKE_DEFAULTS, Snowflake, type SnowflakeOptions } from '@troupe/clocks';
import { assertOption, TroupeError } from '@troupe/protocol';
import type { MachineIds } from './machine-ids.ts';
import { claim } from './shared-sequence.ts';

/** Options of `SnowflakeIds`. */
export interface SnowflakeIdsOptions extends Partial<Omit<SnowflakeOptions, 'machine'>> {
  /**
   * A fixed machine number, or a `MachineIds` ref that leases one to the calling actor on first use. The threads
   * of one process may share a fixed number, but two processes must not.
   *
   * With a lease, all of an actor's generators with the same layout share their state, and use the `backwardMax` of the
   * first.
   */
  readonly machine: number | RefOf<typeof MachineIds>;
}

/** The clock that `SnowflakeIds` uses. A handler's `ctx` implements it. */
export interface IdTime {
  /**
   * Returns the current time.
   *
   * @units milliseconds since 1970
   */
  now(): number;
  /** Resolves after the given delay. */
  sleep(milliseconds: number): Promise<unknown>;
  /** True if the actor has stopped while its handler is still running. Another actor may now hold its number. */
  readonly revoked?: boolean;
}

const WALL: IdTime = { now: () => Date.now(), sleep: (milliseconds) => delay(milliseconds) };

type Registry = RefOf<typeof MachineIds>;

/**
 * The machine number of one actor incarnation, shared by all its generators. A second lease would release the first
 * number while it is still in use.
 */
class Lease {
  readonly machine: Promise<number>;
  /** One generator per layout. Two with the same layout would produce duplicate ids. */
  readonly generators = new Map<string, Snowflake>();

  private constructor(machine: Promise<number>) {
    this.machine = machine;
  }

  static readonly #all = new WeakMap<IdTime, Map<Registry, Lease>>();

  static of(holder: IdTime, registry: Registry): Lease {
    const leases = Lease.#all.getOrInsertComputed(holder, () => new Map<Registry, Lease>());
    let lease = leases.get(registry);
    if (lease === undefined) {
      lease = new Lease(registry.ask.lease());
      leases.set(registry, lease);
      // Forget a failed lease, so that the next call tries again.
      lease.machine.catch(() => leases.delete(registry));
    }
    return lease;
  }
}

/**
 * Generates Snowflake ids. Waits if a millisecond's sequence numbers are used up, or if the clock has moved back
 * slightly.
 *
 * @example
 * ```ts
 * import { SnowflakeIds } from 'troupe/clocks';
 *
 * const ids = new SnowflakeIds({ machine: 7 });
 * console.log(await ids.next());
 * ```
 */
export class SnowflakeIds {
  readonly #machine: number | Registry;
  readonly #layout: Partial<Omit<SnowflakeOptions, 'machine'>>;
  readonly #key: string;
  readonly #sequenceMask: bigint;
  #own: Snowflake | undefined;

  constructor({ machine, ...layout }: SnowflakeIdsOptions) {
    this.#machine = machine;
    this.#layout = layout;
    const { timeBits, machineBits, sequenceBits, epoch } = { ...SNOWFLAKE_DEFAULTS, ...layout };
    this.#key = [timeBits, machineBits, sequenceBits, epoch].join();
    this.#sequenceMask = Number.isInteger(sequenceBits) ? (1n << BigInt(sequenceBits)) - 1n : 0n;
  }

  /**
   * Returns the next id, which is greater than all earlier ids from this generator with the same machine number.
   *
   * @param time The clock, by default the system clock. With leased numbers, it must be the calling actor's `ctx`.
   * @throws (rejects) TROUPE_CLOCK_BACKWARD, TROUPE_CLOCK_RANGE, TROUPE_CORE_OPTIONS
   * @throws (rejects) TROUPE_REFUSED if no machine number is available.
   * @throws (rejects) TROUPE_REVOKED if the actor has stopped.
   */
  async next(time: IdTime = WALL): Promise<bigint> {
    const ids = await this.#generator(time);
    for (;;) {
      if (time.revoked === true)
        throw new TroupeError('TROUPE_REVOKED', 'Cannot generate an id: the calling actor has stopped or restarted.');
      const now = time.now();
      const id = ids.take(now);
      if (id === undefined) await time.sleep(Math.max(1, ids.readyAt - now));
      else if (this.#isUnused(id, now, time)) return id;
    }
  }

  #isUnused(id: bigint, now: number, time: IdTime): boolean {
    if (typeof this.#machine !== 'number') return true;
    // A simulated run has one thread, and must not depend on the runs in others.
    const host = (time as Partial<Context>).cell?.kernel.host ?? currentProcess()?.host;
    return host?.buggify !== undefined || claim(this.#machine, now, id & this.#sequenceMask);
  }

  async #generator(time: IdTime): Promise<Snowflake> {
    const registry = this.#machine;
    if (typeof registry === 'number') return (this.#own ??= new Snowflake({ ...this.#layout, machine: registry }));
    assertOption(time !== WALL, 'next(ctx) within a handler, since a number is leased to one actor', 'next()');
    const { machine, generators } = Lease.of(time, registry);
    const number = await machine;
    const ids = generators.getOrInsertComputed(this.#key, () => new Snowflake({ ...this.#layout, machine: number }));
    return ids;
  }
}
