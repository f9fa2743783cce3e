/**
 * Refs across nodes: ids of this node's actors that others know, and one ref object for each actor elsewhere,
 * so that two refs to one actor are `===` within a thread.
 */

import type { ReferenceHook } from '@troupe/codec';
import { assert, TroupeError } from '@troupe/protocol';
import { type Cell, Flag } from '../cell.ts';
import { Interface, isKindName } from '../interface.ts';
import type { Kernel } from '../kernel.ts';
import { ActorRef, isRef } from '../ref.ts';
import { Stat } from '../stats.ts';
import { ID_MAX, isCount, isId, KINDS_MAX, type RefData } from './wire.ts';

/** An actor's id is its serial number, so that it has one name everywhere. A node that has made more than this gives out others. */
const SERIAL_MAX = 0x7fff_ffff;
/** Of refs of which only the address is known. */
export const UNKNOWN: Interface = Interface.of('unknown#unknown', [], []);
/** Above all ids. */
const ID_RANGE = 2 ** 32;
/** Refs of stopped actors that are kept. */
const STOPPED_MAX = 1_024;

export class RefTable implements ReferenceHook {
  declare private readonly kernel: Kernel;
  private readonly exports = new Map<number, Cell>();
  /** Of `exports`: messages come in runs. */
  private last: Cell | undefined = undefined;
  /** Those that stopped last, by id: a message that comes too late still has a name. */
  private readonly stopped = new Map<number, ActorRef>();
  /** Refs to actors of an earlier life of this node that have not been started again yet. */
  private readonly awaited = new Map<number, ActorRef>();
  /** By node, and there by id. */
  private readonly remotes: Map<number, WeakRef<ActorRef>>[] = [];
  private readonly collected = new FinalizationRegistry<number>((key) => {
    const id = key % ID_RANGE;
    const ofNode = this.remotes[(key - id) / ID_RANGE];
    if (ofNode?.get(id)?.deref() === undefined) ofNode?.delete(id);
  });
  /** All actors with a serial number up to this one that have not stopped are exported. */
  allKnownTo = 0;
  private readonly firstId: number;
  /** For actors with a serial number that is too high. */
  private nextId: number;

  constructor(kernel: Kernel, firstId: number) {
    this.kernel = kernel;
    this.firstId = firstId;
    this.nextId = Math.max(firstId, SERIAL_MAX + 1);
    kernel.stats[Stat.Ids] = firstId - 1;
  }

  /** The id under which others address the actor. */
  exportId(cell: Cell): number {
    assert(cell.kernel === this.kernel, 'an actor of this system', { serial: cell.serial });
    if (cell.ref.id !== 0) return cell.ref.id;
    if ((cell.flags & Flag.Stopped) === 0) this.exportAs(cell, this.newId(cell));
    else {
      // Only now somebody elsewhere hears of it: as the target of a dead letter, or as who has ended.
      cell.ref.id = this.newId(cell);
      this.rememberStopped(cell.ref);
    }
    return cell.ref.id;
  }

  /** The id under which others know the actor, or would. Whoever is told it may keep it for longer than this node lives. */
  idOf(cell: Cell): number {
    if (cell.ref.id !== 0 || cell.serial > SERIAL_MAX) return this.exportId(cell);
    this.count(cell.serial);
    return cell.serial;
  }

  /** Whether an actor of an earlier life of this node may be started again under this id. */
  mayTakeAgain(id: number): boolean {
    return id < this.firstId && !this.exports.has(id);
  }

  exportAs(cell: Cell, id: number): void {
    const awaited = this.awaited.get(id);
    if (awaited !== undefined) {
      // 1. Two actors of this node hold refs to each other. 2. The node is restarted, and the first started again: its
      // argument brings a ref to the second, which does not exist yet. 3. The second starts: that ref must be its own.
      this.awaited.delete(id);
      // A message that came before it knew only its address.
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
    this.collected.register(ref, node * ID_RANGE + id);
    return ref;
  }

  /** A ref to an actor of which only the address is known. */
  stranger(node: number, id: number): ActorRef {
    return node === this.kernel.index
      ? (this.exports.get(id)?.ref ?? this.dead(id))
      : this.remote(node, id, UNKNOWN, undefined);
  }

  /** As `stranger`, for whoever only says who it is: one that nobody here knows is not kept. */
  passing(node: number, id: number): ActorRef {
    if (node === this.kernel.index) return this.stranger(node, id);
    return this.found(node, id) ?? new ActorRef(this.kernel, UNKNOWN, undefined, node, id, undefined);
  }

  known(node: number, id: number): ActorRef {
    return this.found(node, id) ?? this.stranger(node, id);
  }

  private found(node: number, id: number): ActorRef | undefined {
    return this.remotes[node]?.get(id)?.deref();
  }

  dead(id: number): ActorRef {
    return this.deadOf(id, UNKNOWN, undefined);
  }

  // --- in messages

  is(value: object): boolean {
    return isRef(value);
  }

  /** An address means something within its own system only: in another it would be that of another actor, or of none. */
  refusal(value: object): readonly [got: string, advice: string] | undefined {
    const ref = value as ActorRef;
    if (ref.kernel === this.kernel) return undefined;
    return [`a ref of another system, ${ref}`, 'Keep to one system, or send what the actor said.'];
  }

  encode(value: object): RefData {
    const ref = value as ActorRef;
    if (ref.cell !== undefined && ref.id === 0) this.exportId(ref.cell);
    const { key, kinds, streams } = ref.interface;
    return [ref.nodeIndex, ref.id, key, kinds, streams, ref.name ?? null];
  }

  /** @throws TROUPE_FRAME_MALFORMED */
  decode(data: unknown): ActorRef {
    const [node, id, key, kinds, streams, name] = checkRefData(data, this.kernel.nodes.count);
    return this.at(node, id, interfaceOf(key, kinds, streams), name ?? undefined);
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
    // One for all who know it: a monitor, in a restored state too, tells by it who has ended.
    const ref = this.remote(this.kernel.index, id, of, name);
    const { recovery } = this.kernel;
    if (recovery.expects(id) || (recovery.isLate(id) && this.awaited.size < STOPPED_MAX)) this.awaited.set(id, ref);
    return ref;
  }

  /** The next life of this node gives out higher ones. */
  count(id: number): void {
    this.kernel.stats[Stat.Ids] = Math.max(this.kernel.stats[Stat.Ids] as number, id);
  }

  private newId({ serial }: Cell): number {
    if (this.nextId >= ID_MAX)
      throw new TroupeError(
        'TROUPE_OPTION_INVALID',
        `Expected fewer than ${ID_MAX} refs to leave node ${this.kernel.name}, got one more. Restart the node.`,
      );
    // Of those above, some may be had by actors that were restored.
    while (this.exports.has(this.nextId)) this.nextId++;
    const id = serial <= SERIAL_MAX ? serial : this.nextId++;
    this.count(id);
    return id;
  }
}

function checkRefData(data: unknown, nodes: number): RefData {
  const ok =
    Array.isArray(data) &&
    data.length === 6 &&
    isCount(data[0]) &&
    data[0] < nodes &&
    isId(data[1]) &&
    typeof data[2] === 'string' &&
    Array.isArray(data[3]) &&
    Array.isArray(data[4]) &&
    (data[5] === null || typeof data[5] === 'string');
  if (!ok) throw malformed();
  return data as unknown as RefData;
}

/** One that is known was looked at when it was made. @throws TROUPE_FRAME_MALFORMED */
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
    'Expected a ref (node, id, key, kinds, streams, name), got something else.',
  );
