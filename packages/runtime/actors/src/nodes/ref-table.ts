/**
 * Maps between refs and their addresses on the wire. It assigns ids to local actors, and keeps one ref object per
 * remote actor so that two refs to the same actor are `===` within a thread.
 */

import type { ReferenceHook } from '@troupe/codec';
import { assert, TroupeError } from '@troupe/protocol';
import { type Cell, Flag } from '../cell/cell.ts';
import { Interface, isKindName } from '../definition/interface.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { Stat } from '../kernel/stats.ts';
import { ActorRef, isRef } from '../send/ref.ts';
import { EntityAddress } from './entity-address.ts';
import { ID_MAX, isCount, isId, KINDS_MAX, type RefData } from './wire.ts';

/**
 * An actor's id is normally its serial number, so that it prints the same everywhere. Higher serial numbers get ids
 * from `nextId`.
 */
const SERIAL_MAX = 0x7fff_ffff;
/** The interface of a ref of which only the address is known. */
export const UNKNOWN: Interface = Interface.of('unknown#unknown', [], []);
/** Greater than any id. */
const ID_RANGE = 2 ** 32;
/** The number of refs to stopped actors that are kept. */
const STOPPED_MAX = 1_024;

type SealedRefData = readonly [...RefData, seal?: number, restoredIdentity?: string];

export class RefTable implements ReferenceHook {
  readonly isForMessages = true;
  declare private readonly kernel: Kernel;
  private readonly exports = new Map<number, Cell>();
  /** Caches the last lookup in `exports`, since consecutive messages often have the same target. */
  private last: Cell | undefined = undefined;
  /** The most recently stopped actors, by id, so that a late message can still be reported with its target's name. */
  private readonly stopped = new Map<number, ActorRef>();
  /** Refs to actors from an earlier incarnation of this node that have not been restarted yet. */
  private readonly awaited = new Map<number, ActorRef>();
  /** Remote refs, by node and then by id. */
  private readonly remotes: Map<number, WeakRef<ActorRef>>[] = [];
  /** A deterministic host keeps its remote refs. Otherwise a `WeakMap` keyed by a ref would reveal garbage collections. */
  private readonly pinned: ActorRef[] = [];
  private readonly collected = new FinalizationRegistry<number>((key) => {
    const id = key % ID_RANGE;
    const ofNode = this.remotes[(key - id) / ID_RANGE];
    if (ofNode?.get(id)?.deref() === undefined) ofNode?.delete(id);
  });
  /** For refs of other processes: the proof that the process has issued the ref, which it demands when it gets it back. */
  readonly seals = new WeakMap<ActorRef, number>();
  /** @internal For refs of other processes that were restored: their identities for consistent hashing. */
  readonly restoredIdentities = new WeakMap<ActorRef, string>();
  /** All live actors with serial numbers up to this one have been exported. */
  allKnownTo = 0;
  private readonly firstId: number;
  /** The next id for an actor whose serial number exceeds `SERIAL_MAX`. */
  private nextId: number;
  /** Whether any message on this node has contained the ref of an entity. */
  private hasEntityRefs = false;
  /** The owner of the entity refs in the copy that is being made. */
  private receiver: object | undefined = undefined;

  constructor(kernel: Kernel, firstId: number) {
    this.kernel = kernel;
    this.firstId = firstId;
    this.nextId = Math.max(firstId, SERIAL_MAX + 1);
    kernel.stats[Stat.Ids] = firstId - 1;
  }

  /** Exports an actor if necessary, and returns the id by which other nodes address it. */
  exportId(cell: Cell): number {
    assert(cell.kernel === this.kernel, 'an actor of this system', { serial: cell.serial });
    if (cell.ref.id !== 0) return cell.ref.id;
    if ((cell.flags & Flag.Stopped) === 0) this.exportAs(cell, this.newId(cell));
    else {
      // A stopped actor can first be exported by a dead letter or an exit notification.
      cell.ref.id = this.newId(cell);
      this.rememberStopped(cell.ref);
    }
    return cell.ref.id;
  }

  /**
   * Returns the id that the actor has or would get. The id is reserved, because its receiver may keep it after this
   * node restarts.
   */
  idOf(cell: Cell): number {
    if (cell.ref.id !== 0 || cell.serial > SERIAL_MAX) return this.exportId(cell);
    this.count(cell.serial);
    return cell.serial;
  }

  /** Whether an actor from an earlier incarnation of this node may be restarted with this id. */
  mayTakeAgain(id: number): boolean {
    return id < this.firstId && !this.exports.has(id);
  }

  exportAs(cell: Cell, id: number): void {
    const awaited = this.awaited.get(id);
    if (awaited !== undefined) {
      // An actor that restarted earlier may already hold a ref to this one, for example in its spawn argument. That ref
      // object must become this actor's own.
      this.awaited.delete(id);
      // The ref may have been created from an address alone.
      awaited.learn(cell.type.interface, cell.ref.name, cell);
      (cell as { ref: ActorRef }).ref = awaited;
    }
    cell.ref.id = id;
    this.count(id);
    this.exports.set(id, cell);
    this.last = undefined;
    this.kernel.recovery.started(id, cell);
  }

  exported(id: number): Cell | undefined {
    const { last } = this;
    if (last !== undefined && last.ref.id === id) return last;
    this.last = this.exports.get(id);
    return this.last;
  }

  allExported(): Iterable<Cell> {
    return this.exports.values();
  }

  forget(cell: Cell): void {
    const { ref } = cell;
    if (ref.id === 0) return;
    this.exports.delete(ref.id);
    this.last = undefined;
    this.rememberStopped(ref);
  }

  private rememberStopped(ref: ActorRef): void {
    this.stopped.set(ref.id, ref);
    if (this.stopped.size > STOPPED_MAX) this.stopped.delete(this.stopped.keys().next().value as number);
  }

  remote(node: number, id: number, of: Interface, name: string | undefined): ActorRef {
    const known = this.found(node, id);
    if (known !== undefined) {
      if (known.interface === UNKNOWN && of !== UNKNOWN) known.learn(of, name);
      return known;
    }
    const ref = new ActorRef(this.kernel, of, undefined, node, id, name);
    (this.remotes[node] ??= new Map()).set(id, new WeakRef(ref));
    if (this.kernel.host.dropped === undefined) this.pinned.push(ref);
    else this.collected.register(ref, node * ID_RANGE + id);
    return ref;
  }

  /** Returns a ref to an actor of which only the address is known. */
  stranger(node: number, id: number): ActorRef {
    return node === this.kernel.index
      ? (this.exports.get(id)?.ref ?? this.dead(id))
      : this.remote(node, id, UNKNOWN, undefined);
  }

  /** Like `stranger`, but does not intern a new ref. For refs that are needed only briefly. */
  passing(node: number, id: number): ActorRef {
    if (node === this.kernel.index) return this.stranger(node, id);
    return this.found(node, id) ?? new ActorRef(this.kernel, UNKNOWN, undefined, node, id, undefined);
  }

  known(node: number, id: number): ActorRef {
    return this.found(node, id) ?? this.stranger(node, id);
  }

  /** Returns the ref of an address, if this node has it with its interface. */
  interned(node: number, id: number): ActorRef | undefined {
    const ref = node === this.kernel.index ? this.exports.get(id)?.ref : this.found(node, id);
    return ref?.interface === UNKNOWN ? undefined : ref;
  }

  private found(node: number, id: number): ActorRef | undefined {
    return this.remotes[node]?.get(id)?.deref();
  }

  dead(id: number): ActorRef {
    return this.deadOf(id, UNKNOWN, undefined);
  }

  // --- in messages

  is(value: object): boolean {
    return isRef(value) || value instanceof EntityAddress;
  }

  /** Rejects a ref from another system, where its address would mean a different actor or none. */
  refusal(value: object): readonly [got: string, advice: string] | undefined {
    const ref = value as ActorRef;
    if (ref.kernel === this.kernel) return undefined;
    return [`a ref of another system, ${ref}`, 'Use a single system, or send the data instead of the ref.'];
  }

  /** The ref of an entity leaves its owner behind, as it does between nodes. */
  copy(value: object): object {
    if (!(value instanceof EntityAddress)) return value;
    this.hasEntityRefs = true;
    const { kernel, definition, key, owner } = value;
    return owner === this.receiver ? value : new EntityAddress(kernel, definition, key, this.receiver);
  }

  /** Returns a received value in which the refs of entities belong to `owner`. */
  ownedBy<T>(owner: object, value: T): T {
    if (!this.hasEntityRefs) return value;
    this.receiver = owner;
    try {
      return this.kernel.copy(value, 'payload');
    } finally {
      this.receiver = undefined;
    }
  }

  encode(value: object): readonly unknown[] {
    return value instanceof EntityAddress ? value.toData() : this.encodeActor(value as ActorRef);
  }

  encodeActor(ref: ActorRef): SealedRefData {
    if (ref.cell !== undefined && ref.id === 0) this.exportId(ref.cell);
    const { key, kinds, streams } = ref.interface;
    const data: RefData = [ref.nodeIndex, ref.id, key, kinds, streams, ref.name ?? null];
    const seal = this.kernel.nodes.isRemote(ref.nodeIndex) ? this.seals.get(ref) : undefined;
    if (seal === undefined) return data;
    const identity = this.restoredIdentities.get(ref);
    return identity === undefined ? [...data, seal] : [...data, seal, identity];
  }

  /** @throws TROUPE_FRAME_MALFORMED */
  decode(data: unknown): object {
    if (!EntityAddress.isData(data)) return this.decodeActor(data);
    this.hasEntityRefs = true;
    return EntityAddress.decode(this.kernel, data);
  }

  /** @throws TROUPE_FRAME_MALFORMED */
  decodeActor(data: unknown): ActorRef {
    const [node, id, key, kinds, streams, name, seal, identity] = checkRefData(data, this.kernel.nodes);
    const ref = this.at(node, id, interfaceOf(key, kinds, streams), name ?? undefined);
    if (seal !== undefined) this.seals.set(ref, seal);
    if (identity !== undefined) this.restoredIdentities.set(ref, identity);
    return ref;
  }

  at(node: number, id: number, of: Interface, name: string | undefined): ActorRef {
    if (node === this.kernel.index) return this.exports.get(id)?.ref ?? this.deadOf(id, of, name);
    return this.remote(node, id, of, name);
  }

  private deadOf(id: number, of: Interface, name: string | undefined): ActorRef {
    const known = this.stopped.get(id) ?? this.awaited.get(id);
    if (known !== undefined) {
      if (known.interface === UNKNOWN && of !== UNKNOWN) known.learn(of, name);
      return known;
    }
    // Intern the ref, because monitors, including restored ones, identify the stopped actor by ref identity.
    const ref = this.remote(this.kernel.index, id, of, name);
    const { recovery } = this.kernel;
    if (recovery.expects(id) || (recovery.isLate(id) && this.awaited.size < STOPPED_MAX)) this.awaited.set(id, ref);
    return ref;
  }

  /** Records an id as used, so that the node's next incarnation assigns higher ones. */
  count(id: number): void {
    this.kernel.stats[Stat.Ids] = Math.max(this.kernel.stats[Stat.Ids] as number, id);
  }

  private newId({ serial }: Cell): number {
    if (this.nextId >= ID_MAX)
      throw new TroupeError(
        'TROUPE_OPTION_INVALID',
        `Node ${this.kernel.name} has run out of actor ids (the limit is ${ID_MAX}). Restart the node.`,
      );
    // Restored actors may already have some of these ids.
    while (this.exports.has(this.nextId)) this.nextId++;
    const id = serial <= SERIAL_MAX ? serial : this.nextId++;
    this.count(id);
    return id;
  }
}

function checkRefData(data: unknown, nodes: Kernel['nodes']): SealedRefData {
  const ok =
    Array.isArray(data) &&
    isCount(data[0]) &&
    (data[0] < nodes.count || nodes.remote?.nameOf(data[0]) !== undefined) &&
    (data.length === 6 || (nodes.isRemote(data[0]) && isCount(data[6]))) &&
    (data.length <= 7 || (data.length === 8 && typeof data[7] === 'string')) &&
    isId(data[1]) &&
    typeof data[2] === 'string' &&
    Array.isArray(data[3]) &&
    Array.isArray(data[4]) &&
    (data[5] === null || typeof data[5] === 'string');
  if (!ok) throw malformed();
  return data as unknown as SealedRefData;
}

/** A known interface was validated when it was created. @throws TROUPE_FRAME_MALFORMED */
function interfaceOf(key: string, kinds: readonly unknown[], streams: readonly unknown[]): Interface {
  const known = Interface.find(key);
  if (known?.is(kinds, streams)) return known;
  const ok =
    kinds.length <= KINDS_MAX &&
    kinds.every(isKindName) &&
    new Set(kinds).size === kinds.length &&
    streams.length <= kinds.length &&
    streams.every((index): index is number => Number.isInteger(index));
  if (!ok) throw malformed();
  return Interface.of(key, kinds, streams);
}

const malformed = (): TroupeError =>
  new TroupeError(
    'TROUPE_FRAME_MALFORMED',
    'Received a malformed ref: expected (node, id, key, kinds, streams, name).',
  );
