/**
 * `keyed(core)`: one instance of a core for each key, made when its key is first met (a request from above, a message
 * from a peer, a durable record), isolated from all others, bounded in number, and removable.
 *
 * Removal is local: a later message for that key makes a fresh instance, unless `makeOnMessage` is false. What was
 * under way for a removed instance (timers, persists, lower requests) never reaches its successor, and what it was asked for is
 * not answered. A removal is answered before it is durable: a crash right after may bring the instance back. One that the disk
 * refuses is written again, until it is there or a successor has written something: so the first record of an instance
 * must stand for all before it, where disks fail. Where a fresh
 * instance would break what the removed one promised (consensus), keys are `numbered`, and those below a floor are
 * retired: removed, and never made again. One record says both, so that a crash leaves the old instances or the new floor.
 */
import type { AnsweredAs, IsTied } from './answered.ts';
import { assert, assertOption, assertSynchronous } from './assert.ts';
import { compareIds, type Ticks } from './brand.ts';
import type { Core } from './core.ts';
import { DirectPort } from './direct-port.ts';
import type { Label } from './durability-gate.ts';
import type { Effects } from './effects.ts';
import type { Event, RequestEvent } from './event.ts';
import { type KeyedName, labelOf, type Name } from './name.ts';
import { asRecord } from './part-port.ts';
import type { AnyShape, CoreShape } from './shape.ts';

/** What stands for all keys below the floor where a key does: among numbers it is none. Its durable value is the floor. */
export const RETIRED = 'retired';

/** Names the write of a removal, and the timer after which one that has failed is tried again: no instance's own name has it. */
const REMOVAL = { generation: -1, name: 'removed' } as const;
const REMOVAL_RETRY_TICKS = 100 as Ticks;

/** Characters of a key. */
export const KEY_LENGTH_MAX = 1_024;

export interface KeyedOptions {
  /** Instances at once. At the bound a request is refused, and a message is ignored. */
  readonly instancesMax: number;
  /** Whether a message for an unknown key makes its instance. */
  readonly makeOnMessage: boolean;
  /**
   * Keys are whole numbers from 0 up, in decimal, and those from the floor up to `instancesMax` above it have room for
   * an instance, whatever others do.
   */
  readonly numbered: boolean;
}

export const KEYED_DEFAULTS: KeyedOptions = { instancesMax: 65_536, makeOnMessage: true, numbered: false };

export type KeyedRequest<Request> =
  | (IsTied<Request> extends true ? TiedForKey<Request> : ForKey<Request>)
  | { readonly kind: 'remove'; readonly key: string }
  /** For numbered keys: all below are removed, and never made again. */
  | { readonly kind: 'retire'; readonly below: number };
type TiedForKey<Request> = Request extends unknown ? AnsweredAs<Request, ForKey<Request>, NoInstance> : never;
interface ForKey<Request> {
  readonly kind: 'request';
  readonly key: string;
  readonly request: Request;
}

export type KeyedReply<Reply> = Reply | { readonly kind: 'removed'; readonly key: string } | NoInstance;
/** `retired` answers a request for such a key too. */
type NoInstance =
  | { readonly kind: 'retired'; readonly below: number }
  | { readonly kind: 'too-many-instances'; readonly key: string; readonly instancesMax: number }
  | { readonly kind: 'malformed-request'; readonly detail: string };

export type KeyedRecord<Record> =
  | { readonly kind: 'record'; readonly key: string; readonly record: Record }
  | { readonly kind: 'removed'; readonly key: string }
  | { readonly kind: 'retired'; readonly below: number };

type AnyCore = Core<AnyShape>;
type AnyEvent = Event<AnyShape>;
type WithKey<Field extends string, Value> = [Value] extends [never]
  ? never
  : { readonly key: string } & { readonly [F in Field]: Value };
type Scoped<N extends Name> = [N] extends [never] ? never : KeyedName<N>;
/** For one instance, or (`key` is null) for all that there are. */
type ForKeys<Indication> = [Indication] extends [never]
  ? never
  : { readonly key: string | null; readonly indication: Indication };

export interface Instance<State> {
  readonly generation: number;
  readonly state: State;
  /** Whether a record of it may be on disk, so that removal must be written too. */
  durable: boolean;
  /** Persists that have failed and are not durable since: to be forgotten with the instance. */
  readonly failed: Map<Label, Name>;
}

export interface KeyedState<State = unknown, Options = unknown> {
  readonly instances: Map<string, Instance<State>>;
  nextGeneration: number;
  /** Of numbered keys: those below are retired. */
  floor: number;
  restarted: boolean;
  /** What instances made later are given. */
  readonly options: Options;
}

/** The shape of one core for each key. */
export interface Keyed<S extends CoreShape> {
  Options: S['Options'];
  /** By key; and under `RETIRED`, of numbered ones, the floor. */
  Durable: Map<string, S['Durable'] | number>;
  State: KeyedState<S['State'], S['Options']>;
  Message: WithKey<'message', S['Message']>;
  Timer: Scoped<S['Timer']>;
  Token: Scoped<S['Token']>;
  Record: [S['Record']] extends [never] ? never : KeyedRecord<S['Record']>;
  Request: KeyedRequest<S['Request']>;
  Reply: KeyedReply<S['Reply']>;
  Indication: WithKey<'indication', S['Indication']>;
  /** A machine that keeps something for each key begins anew where the generation is another: it is told of no removal. */
  Command: WithKey<'command', S['Command']> & { readonly generation: number };
  Result: S['Result'];
  LowerRequest: WithKey<'request', S['LowerRequest']>;
  LowerReply: S['LowerReply'];
  LowerIndication: ForKeys<S['LowerIndication']>;
}

export function keyed<S extends CoreShape>(core: Core<S>, options: Partial<KeyedOptions> = {}): Core<Keyed<S>> {
  const all = { ...KEYED_DEFAULTS, ...options };
  assertOption(
    Number.isSafeInteger(all.instancesMax) && all.instancesMax > 0,
    'instancesMax from 1 up',
    all.instancesMax,
  );
  return new KeyedCore(core as unknown as AnyCore, all) as unknown as Core<Keyed<S>>;
}

class KeyedCore implements AnyCore {
  readonly name: string;
  readonly fold?: (durable: Map<string, unknown> | undefined, record: KeyedRecord<unknown>) => Map<string, unknown>;
  readonly #core: AnyCore;
  readonly #options: KeyedOptions;
  readonly #port = new InstancePort();

  constructor(core: AnyCore, options: KeyedOptions) {
    this.name = `keyed(${core.name})`;
    this.#core = core;
    this.#options = options;
    if (core.fold === undefined) return;
    this.fold = (durable = new Map(), record) => {
      switch (record.kind) {
        case 'record':
          return durable.set(record.key, core.fold?.(durable.get(record.key), record.record));
        case 'removed':
          durable.delete(record.key);
          return durable;
        case 'retired':
          for (const key of durable.keys()) if (Number(key) < record.below) durable.delete(key);
          return durable.set(RETIRED, record.below);
      }
    };
  }

  init(options: unknown, durable: ReadonlyMap<string, unknown> = new Map()): KeyedState {
    const floor = this.#options.numbered ? durable.get(RETIRED) : undefined;
    const state: KeyedState = {
      instances: new Map(),
      nextGeneration: 0,
      floor: (floor ?? 0) as number,
      restarted: false,
      options,
    };
    const keys = [...durable.keys()].filter((key) => floor === undefined || key !== RETIRED);
    for (const key of this.#sorted(keys)) this.#make(state, key, durable.get(key));
    return state;
  }

  step(state: KeyedState, event: AnyEvent, out: Effects<AnyShape>): void {
    switch (event.kind) {
      case 'start':
        state.restarted = event.restarted;
        this.#stepAll(state, event, out);
        return;
      case 'request':
        this.#onRequest(state, event, out);
        return;
      case 'message': {
        const tagged = asRecord(event.message);
        const key = tagged?.['key'];
        if (!this.#isKey(key)) {
          out.ignore('a message without a valid key');
          return;
        }
        const instance = this.#options.makeOnMessage
          ? this.#demand(state, key, event.now, out)
          : state.instances.get(key);
        if (instance === undefined) {
          const isRetired = this.#isRetired(state, key);
          out.ignore(isRetired ? 'a message for a key that is retired' : 'a message for a key without an instance');
          return;
        }
        this.#stepInstance(key, instance, { ...event, message: tagged?.['message'] }, out);
        return;
      }
      case 'indication': {
        const { key, indication } = event.indication as { key: string | null; indication: unknown };
        if (key === null) {
          this.#stepAll(state, { ...event, indication }, out);
          return;
        }
        const instance = state.instances.get(key);
        if (instance === undefined) {
          out.ignore('an indication for a key without an instance');
          return;
        }
        this.#stepInstance(key, instance, { ...event, indication }, out);
        return;
      }
      case 'timeout':
        this.#onNamed(state, event.timer as KeyedName, (timer) => ({ ...event, timer }), out);
        return;
      default:
        this.#onNamed(state, event.token as KeyedName, (token) => ({ ...event, token }), out);
        return;
    }
  }

  #onRequest(state: KeyedState, event: RequestEvent<KeyedRequest<unknown>>, out: Effects<AnyShape>): void {
    const { id, now, request } = event;
    // No assertion: it may come from anyone, and would end the instances of all keys.
    const objection = this.#objectionTo(request);
    if (objection !== undefined) {
      out.ignore('a malformed request');
      out.reply(id, { kind: 'malformed-request', detail: `Expected ${objection}.` });
      return;
    }
    if (request.kind === 'retire') {
      const { below } = request;
      if (below > state.floor) {
        state.floor = below;
        for (const key of state.instances.keys()) if (Number(key) < below) this.#delete(state, key, out);
        if (this.fold !== undefined) this.#persistRemoval(state, RETIRED, out);
      }
      out.reply(id, { kind: 'retired', below });
      return;
    }
    const { key } = request;
    if (request.kind === 'remove') {
      this.#remove(state, key, out);
      out.reply(id, { kind: 'removed', key });
      return;
    }
    const instance = this.#demand(state, key, now, out);
    if (instance === undefined) {
      const { instancesMax } = this.#options;
      if (this.#isRetired(state, key)) out.reply(id, { kind: 'retired', below: state.floor });
      else out.reply(id, { kind: 'too-many-instances', key, instancesMax });
      return;
    }
    this.#stepInstance(key, instance, { kind: 'request', now, id, request: request.request }, out);
  }

  /** What was expected, and what came; undefined where the request can be meant. */
  #objectionTo(request: KeyedRequest<unknown>): string | undefined {
    const { numbered } = this.#options;
    const kind = request?.kind;
    if (kind === 'retire') {
      if (!numbered) return 'numbered keys to retire, got a core that is keyed without { numbered: true }';
      return Number.isSafeInteger(request.below) ? undefined : `a whole number for below, got ${show(request.below)}`;
    }
    if (kind !== 'request' && kind !== 'remove') return `a kind of 'request', 'remove' or 'retire', got ${show(kind)}`;
    if (this.#isKey(request.key)) return undefined;
    const expected = numbered ? 'a whole number in decimal' : `at most ${KEY_LENGTH_MAX} characters`;
    return `a key that is a string, of ${expected}, got ${show(request.key)}`;
  }

  #isKey(key: unknown): key is string {
    if (typeof key !== 'string' || key.length > KEY_LENGTH_MAX) return false;
    // One key has one spelling: an instance met under two names would be two.
    return !this.#options.numbered || (Number.isSafeInteger(Number(key)) && String(Number(key)) === key);
  }

  #remove(state: KeyedState, key: string, out: Effects<AnyShape>): void {
    const instance = this.#delete(state, key, out);
    if (instance?.durable === true) this.#persistRemoval(state, key, out);
  }

  #delete({ instances }: KeyedState, key: string, out: Effects<AnyShape>): Instance<unknown> | undefined {
    const instance = instances.get(key);
    if (instance === undefined) return undefined;
    instances.delete(key);
    for (const name of instance.failed.values()) out.forget({ key, generation: instance.generation, name });
    return instance;
  }

  #persistRemoval({ floor }: KeyedState, key: string, out: Effects<AnyShape>): void {
    const isFloor = this.#options.numbered && key === RETIRED;
    out.persist({ key, ...REMOVAL }, isFloor ? { kind: 'retired', below: floor } : { kind: 'removed', key });
  }

  /** A timeout or an outcome, for the generation that asked for it and for no other. */
  #onNamed(state: KeyedState, named: KeyedName, event: (name: Name) => AnyEvent, out: Effects<AnyShape>): void {
    const { key, generation, name } = named;
    const instance = state.instances.get(key);
    const own = event(name);
    if (instance?.generation === generation) {
      if (own.kind === 'persist-failed') instance.failed.set(labelOf(name), name);
      else if (own.kind === 'persisted') instance.failed.delete(labelOf(name));
      this.#stepInstance(key, instance, own, out);
      return;
    }
    // Only an instance sends on the word of its persists.
    if (own.kind === 'persist-failed') out.forget(named);
    if (generation === REMOVAL.generation && instance?.durable !== true) this.#onRemoval(state, key, own, out);
  }

  #onRemoval(state: KeyedState, key: string, { kind }: AnyEvent, out: Effects<AnyShape>): void {
    if (kind === 'persist-failed') out.setTimer({ key, ...REMOVAL }, REMOVAL_RETRY_TICKS);
    else if (kind === 'timeout') this.#persistRemoval(state, key, out);
  }

  /** The instance of this key, made and started where there is none; undefined at the bound. */
  #demand(state: KeyedState, key: string, now: Ticks, out: Effects<AnyShape>): Instance<unknown> | undefined {
    const known = state.instances.get(key);
    if (known !== undefined || !this.#hasRoom(state, key)) return known;
    const made = this.#make(state, key, undefined);
    this.#stepInstance(key, made, { kind: 'start', now, restarted: state.restarted }, out);
    return made;
  }

  #isRetired({ floor }: KeyedState, key: string): boolean {
    return this.#options.numbered && Number(key) < floor;
  }

  #hasRoom({ instances, floor }: KeyedState, key: string): boolean {
    const { numbered, instancesMax } = this.#options;
    return numbered ? Number(key) >= floor && Number(key) - floor < instancesMax : instances.size < instancesMax;
  }

  #make(state: KeyedState, key: string, durable: unknown): Instance<unknown> {
    const instance: Instance<unknown> = {
      generation: state.nextGeneration++,
      state: this.#core.init(state.options, durable),
      durable: durable !== undefined,
      failed: new Map(),
    };
    state.instances.set(key, instance);
    return instance;
  }

  #stepAll(state: KeyedState, event: AnyEvent, out: Effects<AnyShape>): void {
    for (const key of this.#sorted(state.instances.keys())) {
      this.#stepInstance(key, state.instances.get(key) as Instance<unknown>, event, out);
    }
  }

  /** Effects must not hang on the order in which instances were made: two states may be equal but for that. */
  #sorted(keys: Iterable<string>): string[] {
    const { numbered } = this.#options;
    return [...keys].sort(numbered ? (a, b) => Number(a) - Number(b) : compareIds);
  }

  #stepInstance(key: string, instance: Instance<unknown>, event: AnyEvent, out: Effects<AnyShape>): void {
    assertSynchronous(this.#core.step(instance.state, event, this.#port.onto(out).of(key, instance)), this.#core.name);
  }
}

/** What it is, not all of it: it may be of any size. */
function show(value: unknown): string {
  if (typeof value === 'string') return value.length > 64 ? `a string of ${value.length} characters` : `'${value}'`;
  return typeof value === 'number' || value === undefined ? String(value) : `a value of type ${typeof value}`;
}

class InstancePort extends DirectPort {
  #key = '';
  #instance: Instance<unknown> | undefined;

  of(key: string, instance: Instance<unknown>): this {
    this.#key = key;
    this.#instance = instance;
    return this;
  }

  override persist(token: Name, record: unknown): void {
    this.#current().durable = true;
    this.out.persist(this.scope(token), { kind: 'record', key: this.#key, record });
  }

  override forget(token: Name): void {
    this.#current().failed.delete(labelOf(token));
    super.forget(token);
  }

  protected override scope(name: Name): KeyedName {
    return { key: this.#key, generation: this.#current().generation, name };
  }

  protected override tag(field: string, value: unknown): unknown {
    if (field === 'command') return { key: this.#key, generation: this.#current().generation, command: value };
    return { key: this.#key, [field]: value };
  }

  #current(): Instance<unknown> {
    assert(this.#instance !== undefined, 'effects to be emitted within a step');
    return this.#instance;
  }
}
