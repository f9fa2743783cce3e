/** The callers of the entity simulation, and the sequential specification of their calls. */
import type { System } from '@troupe/actors';
import { defineModel, type HistoryRecorder, ILLEGAL, type Model } from '@troupe/check';
import { isTroupeError } from '@troupe/protocol';
import type { ActorWorld } from '@troupe/sim';
import { type Append, HANDLER_FAILED, Journal, type JournalState } from './journal.ts';

/** A store that escapes keys carelessly would confuse the first two. */
export const KEYS: readonly string[] = ['user:1', 'user_1', 'room'];
const ROUNDS = 4;
const PAUSE_MAX = 100;
const SLEEP_MAX = 30;
const REMIND_MAX = 300;
const UNKNOWN = ['TROUPE_ENTITY_OUTCOME_UNKNOWN', 'TROUPE_ENTITY_STORE_UNAVAILABLE', 'TROUPE_ASK_TIMEOUT'] as const;

/** An append of `id`, or a read if there is none. Both return all ids as one string. */
export interface JournalCall {
  readonly key: string;
  readonly id?: string;
}

export const journalModel: Model<string, JournalCall, string> = defineModel({
  name: 'journal',
  init: () => '',
  partition: ({ key }) => key,
  isReadOnly: ({ id }) => id === undefined,
  step: (ids, { id = '' }, output) => (output === undefined || output === ids + id ? ids + id : ILLEGAL),
});

/** What the callers have done and seen. */
export interface Calls {
  readonly history: HistoryRecorder<JournalCall, string>;
  /** The ids of all appends, in the order in which they were first sent. */
  readonly sent: string[];
  /** The ids of the appends that may be sent more than once. */
  readonly repeatable: Set<string>;
  /** The ids of the appends that set a reminder. */
  readonly reminding: Set<string>;
  readonly reached: Set<string>;
}

export const CALL_SITUATIONS: readonly string[] = [...UNKNOWN.slice(0, 2), 'a call is repeated with its request id'];

export class Clients {
  readonly #system: System;
  readonly #world: ActorWorld<unknown>;
  readonly #calls: Calls;
  readonly #witness: Append['witness'];
  #processes = 0;

  constructor(system: System, world: ActorWorld<unknown>, calls: Calls, witness: Append['witness']) {
    this.#system = system;
    this.#world = world;
    this.#calls = calls;
    this.#witness = witness;
  }

  /** Acts as one caller, which sends a few calls at a time to one entity. */
  async run(): Promise<void> {
    const world = this.#world;
    for (let round = 0; round < ROUNDS; round++) {
      await world.sleep(world.choose('pause', PAUSE_MAX));
      const key = KEYS[world.choose('key', KEYS.length)] as string;
      const call = () => (world.choose('read', 4) === 1 ? this.read(key) : this.#append(key));
      await Promise.all(Array.from({ length: 1 + world.choose('calls', 2) }, call));
    }
  }

  /** Resolves with undefined if the read fails. */
  async read(key: string): Promise<JournalState | undefined> {
    const { history } = this.#calls;
    const process = this.#processes++;
    history.invoke(process, { key });
    try {
      const state = await this.#system.entity(Journal, key).ask.read();
      history.ok(process, state.ids.join(''));
      this.#world.completed();
      return state;
    } catch (error) {
      this.#mustBeUnknown(error);
      history.fail(process);
      return undefined;
    }
  }

  async #append(key: string): Promise<void> {
    const world = this.#world;
    const { history, sent, repeatable, reminding, reached } = this.#calls;
    const process = this.#processes++;
    const id = `<${process}>`;
    const sometimes = (label: string, max: number): number =>
      world.choose(label, 3) === 1 ? 1 + world.choose(`${label} ticks`, max) : 0;
    const [sleep, remind] = [sometimes('sleep', SLEEP_MAX), sometimes('remind', REMIND_MAX)];
    const append = { id, witness: this.#witness, sleep, remind, fails: world.choose('throws', 8) === 1 };
    if (world.choose('request id', 2) === 1) repeatable.add(id);
    if (remind > 0) reminding.add(id);
    sent.push(id);
    history.invoke(process, { key, id });
    for (;;) {
      try {
        const options = repeatable.has(id) ? { requestId: id } : {};
        history.ok(process, await this.#system.entity(Journal, key).ask.append(append, options));
        return world.completed();
      } catch (error) {
        if ((error as Error).message === HANDLER_FAILED) return history.fail(process);
        this.#mustBeUnknown(error);
        if (!repeatable.has(id)) return history.info(process);
        reached.add('a call is repeated with its request id');
        await world.sleep(PAUSE_MAX / 2);
      }
    }
  }

  #mustBeUnknown(error: unknown): void {
    const code = UNKNOWN.find((each) => isTroupeError(error, each));
    if (code === undefined) throw error;
    this.#calls.reached.add(code);
  }
}
