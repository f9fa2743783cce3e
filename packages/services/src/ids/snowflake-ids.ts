/**
 * Snowflake ids for who can wait: for the next millisecond where a sequence is spent, and for a clock that went back a little.
 * `Snowflake` itself knows no time, and only says until when.
 */

import { setTimeout as delay } from 'node:timers/promises';
import type { RefOf } from '@troupe/actors';
import { SNOWFLAKE_DEFAULTS, Snowflake, type SnowflakeOptions } from '@troupe/clocks';
import { assertOption, TroupeError } from '@troupe/protocol';
import type { MachineIds } from './machine-ids.ts';

export interface SnowflakeIdsOptions extends Partial<Omit<SnowflakeOptions, 'machine'>> {
  /**
   * This generator's own number; or who leases one to the actor that makes ids, at its first. All generators of one layout are then
   * one in that actor, and wait as long for its clock as the first (`backwardMax`).
   */
  readonly machine: number | RefOf<typeof MachineIds>;
}

/** Where time is read and waited for: the `ctx` of a handler is one. @units milliseconds since 1970 */
export interface IdTime {
  now(): number;
  sleep(milliseconds: number): Promise<unknown>;
  /** The actor has ended, though its handler goes on: what it had leased may be another's by now. */
  readonly revoked?: boolean;
}

const WALL: IdTime = { now: () => Date.now(), sleep: (milliseconds) => delay(milliseconds) };

type Registry = RefOf<typeof MachineIds>;

/**
 * What an incarnation of an actor has leased: one number, which ends with it, for all of its generators. Another lease would take
 * the first number back while ids are still made under it.
 */
class Lease {
  readonly machine: Promise<number>;
  /** By layout: two of one layout would make the same ids. */
  readonly generators = new Map<string, Snowflake>();

  private constructor(machine: Promise<number>) {
    this.machine = machine;
  }

  static readonly #all = new WeakMap<IdTime, Map<Registry, Lease>>();

  static of(holder: IdTime, registry: Registry): Lease {
    const leases = Lease.#all.get(holder) ?? new Map<Registry, Lease>();
    Lease.#all.set(holder, leases);
    let lease = leases.get(registry);
    if (lease === undefined) {
      lease = new Lease(registry.ask.lease());
      leases.set(registry, lease);
      // Another time there may be a number.
      lease.machine.catch(() => leases.delete(registry));
    }
    return lease;
  }
}

export class SnowflakeIds {
  readonly #machine: number | Registry;
  readonly #layout: Partial<Omit<SnowflakeOptions, 'machine'>>;
  readonly #key: string;
  #own: Snowflake | undefined;

  constructor({ machine, ...layout }: SnowflakeIdsOptions) {
    this.#machine = machine;
    this.#layout = layout;
    const { timeBits, machineBits, sequenceBits, epoch } = { ...SNOWFLAKE_DEFAULTS, ...layout };
    this.#key = [timeBits, machineBits, sequenceBits, epoch].join();
  }

  /**
   * The next id. Each is greater than those that were given out before under its number.
   *
   * @param time default: the clock on the wall. Where numbers are leased it must be the `ctx` of the actor that makes the id
   * @throws (rejects) TROUPE_CLOCK_BACKWARD, TROUPE_CLOCK_RANGE, TROUPE_CORE_OPTIONS; TROUPE_REFUSED where no number is free;
   * TROUPE_REVOKED where the actor has ended
   */
  async next(time: IdTime = WALL): Promise<bigint> {
    const ids = await this.#generator(time);
    for (;;) {
      if (time.revoked === true)
        throw new TroupeError('TROUPE_REVOKED', 'Expected an actor that makes ids, got one that has ended.');
      const now = time.now();
      const id = ids.take(now);
      if (id !== undefined) return id;
      await time.sleep(Math.max(1, ids.readyAt - now));
    }
  }

  async #generator(time: IdTime): Promise<Snowflake> {
    const registry = this.#machine;
    if (typeof registry === 'number') return (this.#own ??= new Snowflake({ ...this.#layout, machine: registry }));
    assertOption(time !== WALL, 'next(ctx) within a handler, since a number is leased to one actor', 'next()');
    const { machine, generators } = Lease.of(time, registry);
    const number = await machine;
    const ids = generators.get(this.#key) ?? new Snowflake({ ...this.#layout, machine: number });
    generators.set(this.#key, ids);
    return ids;
  }
}
