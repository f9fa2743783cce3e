/**
 * What one incarnation of a member must know and store, given its inputs. The rules of each mechanism update it, and
 * claim the effects that they require. An effect that no rule claims is a violation too.
 */

import type { DhtCounters, DhtDurable, DhtMessage, DhtSettings, DhtState, Entry, Ring, RingMember } from '@troupe/dht';
import { activeMembers } from '@troupe/dht';
import type { NodeId, RequestId } from '@troupe/protocol';
import { hashEntry } from '../../../../packages/dht/src/core/data/entry.ts';
import { getEntry } from '../../../../packages/dht/src/core/data/merkle-store.ts';
import type { Body } from '../../../../packages/dht/src/core/messages/messages.ts';
import { HELD_MAX } from '../../../../packages/dht/src/core/state/journal.ts';
import { except, replicasOf } from '../reference/quorums.ts';
import { asOf, expiresAt, isDeleted, isStamped, join } from '../reference/versions.ts';
import { check, expect, matches, same } from '../run.ts';
import { PROPERTIES } from './properties.ts';

/** A message, reply, indication or record. */
export interface Effect {
  readonly to: NodeId | RequestId | 'host' | 'disk' | null;
  readonly body: object;
  readonly envelope?: Partial<Record<keyof DhtMessage, unknown>>;
}

/** What all members of a run have done. */
export interface History {
  /** By key, the merge of the writes that were started, and of those that were acknowledged. */
  started: Map<string, Entry>;
  acknowledged: Map<string, Entry>;
  readonly ids: Set<string>;
  /** The first id of each start, by the hash of a version that has this id as its writer. */
  readonly firstIds: Map<number, number>;
  reach(condition: string): void;
}

/** The changes of one record, and the acknowledgements that wait for it. */
class Unsaved {
  readonly keys = new Set<string>();
  hasMeta = false;
  waiting: Effect[] = [];
}

export class Expected {
  /** The real state. Rules read only the member's free choices from it, such as ids, hashes and the order of keys. */
  readonly actual: DhtState;
  readonly self: NodeId;
  readonly settings: DhtSettings;
  readonly history: History;
  readonly entries = new Map<string, Entry>();
  readonly hints = new Set<string>();
  readonly tombstones = new Set<string>();
  /** The tombstones that were purged in this generation. No repair brings them back. */
  readonly purged = new Map<string, Entry>();
  readonly expiring = new Set<string>();
  readonly actors = new Map<string, string>();
  readonly full = new Set<NodeId>();
  readonly counters: DhtCounters = {
    reads: 0,
    writes: 0,
    failures: 0,
    readRepairs: 0,
    hintsStored: 0,
    hintsDelivered: 0,
    antiEntropyRepairs: 0,
    tombstonesPurged: 0,
  };
  ring: Ring;
  active: readonly NodeId[] = [];
  me: RingMember | undefined;
  suspected: readonly NodeId[] = [];
  clock: number;
  generation: number;
  isOutdated = false;
  diskFailure: string | null = null;
  /** Whether a key has changed, has differed from a peer's, or was collected for a purge since the last tick. */
  hasActivity = true;
  now = 0;
  /** The effects of the current step that no rule has claimed yet. */
  effects: Effect[] = [];
  #changed: string[] = [];
  #unsaved = new Unsaved();
  #saving: Unsaved | undefined;

  constructor(actual: DhtState, first: Ring, { meta, entries }: DhtDurable, history: History) {
    this.actual = actual;
    this.self = actual.self;
    this.settings = actual.settings;
    this.history = history;
    this.ring = meta?.ring ?? first;
    this.generation = meta?.generation ?? 0;
    this.clock = Math.max(meta?.clock ?? 0, ...entries.values().map((entry) => (isStamped(entry) ? entry[0] : 0)));
    for (const [key, entry] of entries) this.#index(key, entry);
  }

  get peers(): NodeId[] {
    return except(this.active, [this.self]);
  }

  get isLeaving(): boolean {
    return this.ring.next?.every(({ id }) => id !== this.self) === true;
  }

  useRing(ring: Ring): void {
    const members = activeMembers(ring);
    this.ring = ring;
    this.active = members.map(({ id }) => id);
    for (const id of except([...this.full], [this.self, ...this.active])) this.full.delete(id);
    this.me = members.find(({ id, incarnation }) => id === this.self && incarnation === this.actual.incarnation);
    for (const [key, entry] of this.entries) this.#index(key, entry);
  }

  ringAfter(epoch: number): Ring | null {
    return epoch < this.ring.epoch ? this.ring : null;
  }

  holds(key: string): boolean {
    return this.me !== undefined && replicasOf(this.ring, key).holders.includes(this.self);
  }

  isCutOff(isRead: boolean): boolean {
    const allowed = isRead ? ['continue', 'read-only'] : ['continue'];
    const isMinority = 2 * except(this.active, this.suspected).length <= this.active.length;
    return isMinority && !allowed.includes(this.settings.partitionStrategy);
  }

  count(name: keyof DhtCounters, by = 1): void {
    this.counters[name] += by;
    this.history.reach(name);
  }

  /** An id or actor that is used twice, even across a restart, would let an old message match. */
  mustBeNew(property: string, id: number | string): void {
    check(property, 'an id is new', !this.history.ids.has(`${this.self} ${id}`), id);
    this.history.ids.add(`${this.self} ${id}`);
  }

  /** Ids serve as writers. If two starts count through the same hashes, repairs mistake their versions for equal ones. */
  mustHaveOwnHashes(): void {
    const { firstIds } = this.history;
    const { nextId } = this.actual;
    const hash = hashEntry(0, [0, nextId, '']);
    expect(PROPERTIES.sync, 'The writer with this hash', firstIds.get(hash) ?? nextId, nextId);
    firstIds.set(hash, nextId);
  }

  lacks(key: string, entry: Entry): boolean {
    return !same(this.entries.get(key), join(this.entries.get(key), entry));
  }

  /** Returns whether the entry adds anything. */
  merge(key: string, entry: Entry): boolean {
    const old = this.entries.get(key);
    const merged = join(old, entry);
    if (same(old, merged)) return false;
    const purged = this.purged.get(key);
    if (old === undefined && isDeleted(entry) && same(purged, join(purged, entry))) return false;
    check(PROPERTIES.sync, 'a new version has a new hash', hashEntry(0, merged) !== (old && hashEntry(0, old)), merged);
    this.#change(key, merged);
    this.hasActivity = true;
    return true;
  }

  /** Removes a key unless it has a version beyond `known`. */
  discard(key: string, known: Entry): boolean {
    if (!this.entries.has(key) || !same(join(this.entries.get(key), known), known)) return false;
    this.#change(key, undefined);
    this.actors.delete(key);
    return true;
  }

  /** A read expires the value if it is due. */
  read(key: string): Entry | null {
    if (this.expiring.has(key)) this.merge(key, asOf(this.now, this.entries.get(key) as Entry));
    return this.entries.get(key) ?? null;
  }

  savesMeta(): void {
    this.#unsaved.hasMeta = true;
  }

  message(to: NodeId, body: Partial<Body>, generation = this.generation): Effect {
    const isFull = this.full.has(this.self) || undefined;
    return { to, body, envelope: { epoch: this.ring.epoch, generation, isFull } };
  }

  sends(property: string, to: NodeId, body: Partial<Body>, generation?: number): { id: number } {
    return this.emits(property, this.message(to, body, generation)) as { id: number };
  }

  replies(property: string, to: RequestId | null, body: object): void {
    this.emits(property, { to, body });
  }

  /** Claims an effect that has the given fields, and returns its whole body. */
  emits(property: string, wanted: Effect): object {
    const index = this.effects.findIndex(
      ({ to, body, envelope = {} }) =>
        to === wanted.to && matches(body, wanted.body) && matches(envelope, wanted.envelope ?? {}),
    );
    if (index < 0)
      expect(
        property,
        `The output of ${this.self}`,
        this.effects.filter(({ to }) => to === wanted.to),
        wanted,
      );
    return (this.effects.splice(index, 1)[0] as Effect).body;
  }

  /** Requires the effect at the moment when all changes so far are durable. */
  acknowledges(property: string, effect: Effect): void {
    const record = this.#hasUnsaved ? this.#unsaved : this.#saving;
    if (record === undefined) this.emits(property, effect);
    else if (effect.envelope === undefined || !this.isBacklogged) record.waiting.push(effect);
  }

  /** A backlogged member drops messages to peers and declines new direct requests. It never drops a client's reply. */
  get isBacklogged(): boolean {
    const record = this.#hasUnsaved ? this.#unsaved : this.#saving;
    return record !== undefined && record.waiting.length >= HELD_MAX.value;
  }

  onDiskResult(failure: string | null): void {
    const { keys, hasMeta, waiting } = this.#saving as Unsaved;
    this.#saving = undefined;
    this.diskFailure = failure;
    if (failure === null) {
      for (const effect of waiting) this.emits(PROPERTIES.durability, effect);
      return;
    }
    for (const key of keys) this.#unsaved.keys.add(key);
    if (hasMeta) this.savesMeta();
    // Peers repeat their requests, but clients do not.
    this.#unsaved.waiting = [...waiting, ...this.#unsaved.waiting].filter(({ envelope }) => envelope === undefined);
  }

  /** Compares the changes of a step. A failed write is retried only on a tick. */
  endStep(isTick: boolean): void {
    const { actual, self, ring, generation, clock } = this;
    if (this.#hasUnsaved && this.#saving === undefined && (isTick || this.diskFailure === null)) {
      const meta = this.#unsaved.hasMeta ? { self, incarnation: actual.incarnation, ring, generation, clock } : null;
      const { keys } = this.emits(PROPERTIES.durability, { to: 'disk', body: { meta } }) as { keys: string[] };
      expect(PROPERTIES.durability, 'The keys of a record', keys.toSorted(), [...this.#unsaved.keys].sort());
      [this.#saving, this.#unsaved] = [this.#unsaved, new Unsaved()];
    }
    expect(PROPERTIES.store, 'The changed keys', actual.accessed?.changed.sort(), this.#changed.sort());
    for (const key of this.#changed.splice(0))
      expect(PROPERTIES.store, 'An entry', getEntry(actual.store, key), this.entries.get(key) ?? null);
    expect(PROPERTIES.operations, 'The members that are out of memory', actual.full, [...this.full]);
    expect(PROPERTIES.operations, 'The clock', actual.clock, clock);
    check(PROPERTIES.timer, 'every effect has a reason', this.effects.length === 0, this.effects);
  }

  get #hasUnsaved(): boolean {
    return this.settings.durable && (this.#unsaved.hasMeta || this.#unsaved.keys.size > 0);
  }

  #change(key: string, entry: Entry | undefined): void {
    this.#index(key, entry);
    this.#changed.push(key);
    this.#unsaved.keys.add(key);
  }

  #index(key: string, entry: Entry | undefined): void {
    for (const keys of [this.hints, this.tombstones, this.expiring]) keys.delete(key);
    if (entry === undefined) return void this.entries.delete(key);
    this.entries.set(key, entry);
    if (!this.holds(key)) this.hints.add(key);
    if (isDeleted(entry)) this.tombstones.add(key);
    if (expiresAt(entry) < Infinity) this.expiring.add(key);
  }
}
