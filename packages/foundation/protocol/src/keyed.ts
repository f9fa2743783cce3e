/** The `keyed` operator, which runs one instance of a core per key. */
import type { AnsweredAs, IsTied } from './answered.ts';
import { assert, assertOption, assertSynchronous } from './assert.ts';
import { compareIds, type Ticks } from './brand.ts';
import type { AnyCore, Core } from './core.ts';
import type { Label } from './durability-gate.ts';
import type { Effects } from './effects.ts';
import type { AnyEvent, RequestEvent } from './event.ts';
import { type KeyedName, labelOf, type Name } from './name.ts';
import { asRecord, DirectPort } from './part-port.ts';
import type { AnyShape, CoreShape } from './shape.ts';

/**
 * The reserved key under which a `numbered` core's durable state holds its floor, the lowest key that is not retired.
 */
export const RETIRED = 'retired';

/** Names the persist of a removal and its retry timer. No instance has generation -1, so the name cannot collide. */
const REMOVAL = { generation: -1, name: 'removed' } as const;
const REMOVAL_RETRY_TICKS = 100 as Ticks;

/** The maximum length of a key, in UTF-16 code units. */
export const KEY_LENGTH_MAX = 1_024;

/** Options for `keyed`. */
export interface KeyedOptions {
  /**
   * The maximum number of instances. At the limit, a request for a new key gets a `too-many-instances` reply, and a
   * message for a new key is ignored.
   *
   * @default 65_536
   */
  readonly instancesMax: number;
  /**
   * Whether a message for an unknown key creates an instance.
   *
   * @default true
   */
  readonly makeOnMessage: boolean;
  /**
   * Restricts keys to non-negative decimal integers and enables the `retire` request. The `instancesMax` keys starting
   * at the floor (the lowest key that is not retired) can always get an instance. Other keys cannot.
   *
   * @default false
   */
  readonly numbered: boolean;
}

/** The default values of `KeyedOptions`. */
const KEYED_DEFAULTS: KeyedOptions = { instancesMax: 65_536, makeOnMessage: true, numbered: false };

/** A request to a `keyed` core: forward a request to one instance, remove an instance, or retire a range of keys. */
export type KeyedRequest<Request> =
  | (IsTied<Request> extends true ? TiedForKey<Request> : ForKey<Request>)
  | { readonly kind: 'remove'; readonly key: string }
  /** Permanently removes all keys less than `below`. Requires the `numbered` option. */
  | { readonly kind: 'retire'; readonly below: number };
/** @internal */
type TiedForKey<Request> = Request extends unknown ? AnsweredAs<Request, ForKey<Request>, NoInstance> : never;
/** @internal */
interface ForKey<Request> {
  readonly kind: 'request';
  readonly key: string;
  readonly request: Request;
}

/** A reply from a `keyed` core: an instance's own reply, a confirmation, or the reason that a request was rejected. */
export type KeyedReply<Reply> = Reply | { readonly kind: 'removed'; readonly key: string } | NoInstance;
/** @internal `retired` both confirms a `retire` request and rejects a request for a retired key. */
type NoInstance =
  | { readonly kind: 'retired'; readonly below: number }
  | { readonly kind: 'too-many-instances'; readonly key: string; readonly instancesMax: number }
  | { readonly kind: 'malformed-request'; readonly detail: string };

/** A durable record of a `keyed` core: an instance's own record, a removal or a new floor. */
export type KeyedRecord<Record> =
  | { readonly kind: 'record'; readonly key: string; readonly record: Record }
  | { readonly kind: 'removed'; readonly key: string }
  | { readonly kind: 'retired'; readonly below: number };

/** @internal */
type WithKey<Field extends string, Value> = [Value] extends [never]
  ? never
  : { readonly key: string } & { readonly [F in Field]: Value };
/** @internal */
type Scoped<N extends Name> = [N] extends [never] ? never : KeyedName<N>;
/** @internal An indication for one instance, or for all existing instances if `key` is `null`. */
type ForKeys<Indication> = [Indication] extends [never]
  ? never
  : { readonly key: string | null; readonly indication: Indication };

/** The state of one instance of a `keyed` core. */
export interface Instance<State> {
  /** Distinguishes this instance from earlier instances with the same key. */
  readonly generation: number;
  /** The inner core's state. */
  readonly state: State;
  /** Whether the instance may have a record in storage. If so, its removal must be persisted too. */
  durable: boolean;
  /** The persists that failed and have not succeeded since. The driver is told to forget them on removal. */
  readonly failed: Map<Label, Name>;
}

/** The state of a `keyed` core. */
export interface KeyedState<State = unknown, Options = unknown> {
  /** The existing instances, by key. */
  readonly instances: Map<string, Instance<State>>;
  /** The generation for the next instance. */
  nextGeneration: number;
  /** With `numbered` keys, the lowest key that is not retired. */
  floor: number;
  /** The `restarted` flag of the node's `start` event, which is passed on to each new instance. */
  restarted: boolean;
  /** The options for `init` of each new instance. */
  readonly options: Options;
}

/** The shape of the core that `keyed` returns. */
export interface Keyed<S extends CoreShape> {
  Options: S['Options'];
  /** Each instance's durable state, by key. With `numbered` keys, the entry `RETIRED` holds the floor. */
  Durable: Map<string, S['Durable'] | number>;
  State: KeyedState<S['State'], S['Options']>;
  Message: WithKey<'message', S['Message']>;
  Timer: Scoped<S['Timer']>;
  Token: Scoped<S['Token']>;
  Record: [S['Record']] extends [never] ? never : KeyedRecord<S['Record']>;
  Request: KeyedRequest<S['Request']>;
  Reply: KeyedReply<S['Reply']>;
  Indication: WithKey<'indication', S['Indication']>;
  /** The state machine is not notified of removals. It should reset its data for a key when the generation changes. */
  Command: WithKey<'command', S['Command']> & { readonly generation: number };
  Result: S['Result'];
  LowerRequest: WithKey<'request', S['LowerRequest']>;
  LowerReply: S['LowerReply'];
  LowerIndication: ForKeys<S['LowerIndication']>;
}

/**
 * Runs one isolated instance of `core` per key. An instance is created when its key first appears in a request, a
 * message or a durable record.
 *
 * Removal is local to the node. A later message for the key creates a new instance, unless `makeOnMessage` is false.
 * The new instance never receives the timeouts, persist results or replies of the removed one, and the removed
 * instance's pending requests get no reply.
 *
 * A removal is confirmed before it is durable, so a crash can bring the instance back. A failed removal write is
 * retried until it succeeds or a new instance persists a record. If writes can fail, the first record of an instance
 * must therefore supersede all earlier records for its key.
 *
 * A core that sets `rejectsOlderCopy`, such as Raft, rejects `remove` in a group of several nodes, because a new instance
 * would break the promises of the removed one. Use `numbered` keys and retire them. A retired key
 * never gets an instance again. A single record removes the instances and raises the floor, so retirement
 * is atomic.
 *
 * @throws TROUPE_CORE_OPTIONS if `instancesMax` is not a positive integer.
 */
export function keyed<S extends CoreShape>(core: Core<S>, options: Partial<KeyedOptions> = {}): Core<Keyed<S>> {
  const all = { ...KEYED_DEFAULTS, ...options };
  assertOption(
    Number.isSafeInteger(all.instancesMax) && all.instancesMax > 0,
    'instancesMax to be a positive integer',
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
          ? this.#getOrCreate(state, key, event.now, out)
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
    // Requests can come from any caller. An assertion here would let one bad request stop every instance.
    const problem = this.#validateRequest(request) ?? this.#whyUnsafe(state, request);
    if (problem !== undefined) {
      out.ignore('a malformed request');
      out.reply(id, { kind: 'malformed-request', detail: `Expected ${problem}.` });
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
    const instance = this.#getOrCreate(state, key, now, out);
    if (instance === undefined) {
      const { instancesMax } = this.#options;
      if (this.#isRetired(state, key)) out.reply(id, { kind: 'retired', below: state.floor });
      else out.reply(id, { kind: 'too-many-instances', key, instancesMax });
      return;
    }
    this.#stepInstance(key, instance, { kind: 'request', now, id, request: request.request }, out);
  }

  /** Returns the text "<expected>, got <actual>" for an invalid request, or `undefined` for a valid one. */
  #validateRequest(request: KeyedRequest<unknown>): string | undefined {
    const { numbered } = this.#options;
    const kind = request?.kind;
    if (kind === 'retire') {
      if (!numbered) return 'numbered keys for a retire request, got a core that is keyed without { numbered: true }';
      return Number.isSafeInteger(request.below) ? undefined : `an integer for below, got ${show(request.below)}`;
    }
    if (kind !== 'request' && kind !== 'remove') return `a kind of 'request', 'remove' or 'retire', got ${show(kind)}`;
    if (this.#isKey(request.key)) return undefined;
    const expected = numbered ? 'decimal digits without leading zeros' : `at most ${KEY_LENGTH_MAX} characters`;
    return `a key that is a string of ${expected}, got ${show(request.key)}`;
  }

  /** A late message would create the instance again, without the votes that its peers rely on. */
  #whyUnsafe({ options }: KeyedState, { kind }: KeyedRequest<unknown>): string | undefined {
    if (kind !== 'remove' || this.#core.rejectsOlderCopy !== true) return undefined;
    const nodes = asRecord(options)?.['nodes'];
    if (!Array.isArray(nodes) || nodes.length < 2) return undefined;
    return `a retire request with numbered keys, got remove, which would make this member of ${this.#core.name} forget what it has promised its peers`;
  }

  #isKey(key: unknown): key is string {
    if (typeof key !== 'string' || key.length > KEY_LENGTH_MAX) return false;
    // Accept only the canonical spelling of a number. Otherwise '1' and '01' would be separate instances.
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

  /** Delivers a timeout or a result, but only to the generation that requested it. */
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
    // The instance is gone, so no send can depend on this persist any more.
    if (own.kind === 'persist-failed') out.forget(named);
    if (generation === REMOVAL.generation && instance?.durable !== true) this.#onRemoval(state, key, own, out);
  }

  #onRemoval(state: KeyedState, key: string, { kind }: AnyEvent, out: Effects<AnyShape>): void {
    if (kind === 'persist-failed') out.setTimer({ key, ...REMOVAL }, REMOVAL_RETRY_TICKS);
    else if (kind === 'timeout') this.#persistRemoval(state, key, out);
  }

  /** Returns the key's instance, creating and starting it if needed. Returns `undefined` if the key cannot have one. */
  #getOrCreate(state: KeyedState, key: string, now: Ticks, out: Effects<AnyShape>): Instance<unknown> | undefined {
    const known = state.instances.get(key);
    if (known !== undefined || !this.#hasCapacityFor(state, key)) return known;
    const made = this.#make(state, key, undefined);
    this.#stepInstance(key, made, { kind: 'start', now, restarted: state.restarted }, out);
    return made;
  }

  #isRetired({ floor }: KeyedState, key: string): boolean {
    return this.#options.numbered && Number(key) < floor;
  }

  #hasCapacityFor({ instances, floor }: KeyedState, key: string): boolean {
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

  /** Sorts keys so that effects do not depend on creation order, which can differ between otherwise equal states. */
  #sorted(keys: Iterable<string>): string[] {
    const { numbered } = this.#options;
    return [...keys].sort(numbered ? (a, b) => Number(a) - Number(b) : compareIds);
  }

  #stepInstance(key: string, instance: Instance<unknown>, event: AnyEvent, out: Effects<AnyShape>): void {
    assertSynchronous(this.#core.step(instance.state, event, this.#port.onto(out).of(key, instance)), this.#core.name);
  }
}

/** Describes a value briefly, because the value itself can be arbitrarily large. */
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
