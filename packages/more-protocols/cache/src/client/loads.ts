/**
 * The loads of one client. Of its callers that miss a key, one leads: it asks for the lease and calls its loader. The
 * others wait for the outcome, but only for `loadTimeout`. Then the next one leads.
 */
import type { Value } from '@troupe/dht';
import { nextPause } from '@troupe/protocol/internal';
import { type Call, newCall } from './calls.ts';
import type { CacheClient } from './client.ts';

/** While another client loads a key, the pause between requests doubles up to this many milliseconds. */
const POLL = { min: 1, max: 50 };

/** The outcome of a leader. Unless it is current, the waiting callers cannot use it. */
interface Loaded {
  readonly value: Value | undefined;
  readonly isCurrent: boolean;
}

const NOT_LOADED: Loaded = { value: undefined, isCurrent: false };

/** One caller of `getOrLoad`. */
export interface Loader {
  readonly key: string;
  readonly ttl: number;
  readonly call: Call;
  /** Returns the encoded value. */
  load(): Promise<Value | undefined>;
  /** Throws if the caller's handle has closed. */
  mustBeOpen(): void;
}

export class Loads {
  readonly #client: CacheClient;
  /** For each key, the outcome of its current leader. */
  readonly #outcomes = new Map<string, PromiseWithResolvers<Loaded>>();
  #count = 0;

  constructor(client: CacheClient) {
    this.#client = client;
  }

  /** Returns the value of a key that the caller has missed. */
  async join(loader: Loader): Promise<Value | undefined> {
    const { key } = loader;
    for (let running = this.#outcomes.get(key); running !== undefined; running = this.#outcomes.get(key)) {
      const { value, isCurrent } = await running.promise;
      if (isCurrent) return value;
    }
    const outcome = Promise.withResolvers<Loaded>();
    outcome.promise.catch(() => {});
    this.#outcomes.set(key, outcome);
    const resign = (): typeof outcome => {
      if (this.#outcomes.get(key) === outcome) this.#outcomes.delete(key);
      return outcome;
    };
    try {
      const loaded = await this.#lead(loader, () => resign().resolve(NOT_LOADED));
      resign().resolve(loaded);
      // A late value also serves the callers that wait for a later leader.
      if (loaded.isCurrent && loaded.value !== undefined) {
        this.#outcomes.get(key)?.resolve(loaded);
        this.#outcomes.delete(key);
      }
      return loaded.value;
    } catch (error) {
      resign().reject(error);
      throw error;
    }
  }

  /** @param stepDown lets the next caller lead */
  async #lead({ key, ttl, call, load, mustBeOpen }: Loader, stepDown: () => void): Promise<Loaded> {
    const client = this.#client;
    const loader = `${client.router.id}/${++this.#count}`;
    // Other callers depend on these commands, so they are sent even if this caller stops waiting.
    const shared = newCall();
    const mustContinue = (): void => {
      try {
        mustBeOpen();
        if (call.isSettled) throw new Error('The caller has stopped waiting.');
      } catch (error) {
        stepDown();
        throw error;
      }
    };
    let lease: string | undefined;
    for (let delay = POLL.min; lease === undefined; delay = nextPause(POLL, delay)) {
      mustContinue();
      const answer = await client.send({ kind: 'lease', key, loader }, shared);
      if (answer.kind === 'found') return { value: answer.value, isCurrent: true };
      if (answer.kind === 'granted') lease = answer.lease;
      else await client.host.sleep(delay);
    }
    const ending = { kind: 'loaded', key, loader, lease, ttl } as const;
    // The caller gets the loaded value even if it cannot be stored.
    const release = (value: Value | null) => client.write({ ...ending, value }, shared).catch(() => false);
    const cancelTimer = client.host.after(client.settings.loadTimeout, stepDown);
    try {
      mustContinue();
      call.mayHaveEffect = true;
      const value = await load();
      return { value, isCurrent: await release(value ?? null) };
    } catch (error) {
      await release(null);
      throw error;
    } finally {
      cancelTimer();
    }
  }
}
