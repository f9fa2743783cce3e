/**
 * Encodes refs in snapshot records as numbers. The usual encoding lists all message kinds with every ref, which would
 * be longer than most states. A number combines the actor's id, its node, and the number of its definition, which is
 * sent once before its first use.
 */

import type { ReferenceHook } from '@troupe/codec';
import { Interface } from '../definition/interface.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { RouterTable } from '../naming/router.ts';
import type { RefTable } from '../nodes/ref-table.ts';
import { ID_MAX, isCount, isId, MAIN_NODE } from '../nodes/wire.ts';
import { type ActorRef, isRef } from '../send/ref.ts';
import { ActorAddress, keyOf } from './actor-address.ts';
import { isExternal, type NodeNumbers, qualifiedName } from './node-numbers.ts';
import {
  isSavedRouter,
  type RestoredRouters,
  RouterSnapshot,
  routerRefusal,
  type SavedRouter,
  saveRouter,
  withRoutees,
} from './saved-routers.ts';
import type { DefinitionSnapshot, SystemSnapshot } from './system-snapshot.ts';

/**
 * The number of definitions that fit in the packed form. Refs with higher definition numbers, or with names, are
 * arrays.
 */
const PLACES = 64;

/** The number of ids, from `ID_MAX` downwards, among which a restore expects those of external actors. */
const EXTERNAL_IDS = 1 << 24;

/** An external node is given by name. */
type Numbers = number | readonly [node: number | string, id: number, definition: number, name: string | null];

/** @param nodes the number of nodes. Fewer nodes give smaller numbers. */
const numbersOf = (
  nodes: number,
  node: number | string,
  id: number,
  definition: number,
  name: string | undefined,
): Numbers =>
  name === undefined && typeof node === 'number' && definition < PLACES
    ? (id * PLACES + definition) * nodes + node
    : [node, id, definition, name ?? null];

/** Encodes a node's live refs while it records a snapshot. */
export class RecordedRefs implements ReferenceHook {
  private readonly refs: RefTable;
  private readonly kernel: Kernel;
  private readonly nodes: NodeNumbers;
  private readonly numbers = new Map<Interface, number>();
  private readonly routers = new Map<RouterTable, number>();
  private fresh: DefinitionSnapshot[] = [];
  /** Caches the last definition, since consecutive refs often share one. */
  private last: Interface | undefined = undefined;
  private lastNumber = 0;

  constructor(kernel: Kernel, nodes: NodeNumbers) {
    this.kernel = kernel;
    this.refs = kernel.refs;
    this.nodes = nodes;
  }

  /** Restarts the numbering. */
  reset(): void {
    this.numbers.clear();
    this.routers.clear();
    this.fresh = [];
    this.last = undefined;
  }

  is(value: object): boolean {
    return isRef(value) || value instanceof RouterTable;
  }

  refusal(value: object): readonly [got: string, advice: string] | undefined {
    if (!(value instanceof RouterTable)) return this.refs.refusal(value);
    return routerRefusal(value, this.kernel);
  }

  encode(value: object): Numbers | SavedRouter<Numbers> {
    if (!(value instanceof RouterTable)) return this.encodeRef(value as ActorRef);
    const number = this.routers.getOrInsert(value, this.routers.size);
    return withRoutees(saveRouter(value, number), (ref) => this.encodeRef(ref));
  }

  private encodeRef(ref: ActorRef): Numbers {
    if (ref.id === 0 && ref.cell !== undefined) this.refs.exportId(ref.cell);
    const { kernel, nodes } = this;
    const node = nodes.of(ref.nodeIndex) ?? qualifiedName(kernel, ref.nodeIndex);
    const of = kernel.nodes.isRemote(ref.nodeIndex) ? this.localForm(ref.interface) : ref.interface;
    return numbersOf(nodes.count, node, ref.id, this.numberOf(of), ref.name);
  }

  /** A ref from another process names no module. It gets this process's definition, if that has the same handlers. */
  private localForm(of: Interface): Interface {
    const own = this.kernel.nodes.remote?.definitionNamed?.(of.name);
    return own !== undefined && of.is(own.kinds, own.streams) ? Interface.of(own.key, own.kinds, own.streams) : of;
  }

  decode(): never {
    throw new TypeError('RecordedRefs cannot decode refs.');
  }

  /** Returns the number of a definition, assigning one if necessary. */
  numberOf(of: Interface): number {
    if (of === this.last) return this.lastNumber;
    let number = this.numbers.get(of);
    if (number === undefined) {
      number = this.numbers.size;
      const { key, kinds, streams } = of;
      this.fresh.push({ key, kinds, streams });
      this.numbers.set(of, number);
    }
    this.last = of;
    this.lastNumber = number;
    return number;
  }

  /** Returns the definitions that were numbered since the last call. */
  takeFresh(): readonly DefinitionSnapshot[] {
    const { fresh } = this;
    this.fresh = [];
    return fresh;
  }
}

/** Encodes and decodes `ActorAddress` and `RouterSnapshot` objects, given all nodes and definitions. */
export class RecordedAddresses implements ReferenceHook {
  /** By node: the highest actor id that was encoded. */
  readonly lastIds: number[];
  private readonly nodes: readonly string[];
  private readonly definitions: readonly DefinitionSnapshot[];
  private readonly numbers: ReadonlyMap<string, number>;
  private readonly offerNow: (key: string) => string;

  /**
   * @param nodes the names of all nodes, by index
   * @param offerNow maps the receptionist keys of the routers that are decoded
   */
  constructor(nodes: readonly string[], definitions: readonly DefinitionSnapshot[], offerNow = (key: string) => key) {
    this.offerNow = offerNow;
    this.nodes = nodes;
    this.definitions = definitions;
    this.lastIds = nodes.map(() => 0);
    this.numbers = new Map(definitions.map(({ key }, number) => [key, number]));
  }

  is(value: object): boolean {
    return value instanceof ActorAddress || value instanceof RouterSnapshot;
  }

  refusal(value: object): readonly [got: string, advice: string] | undefined {
    if (!(value instanceof ActorAddress))
      return (value as SavedRouter<ActorAddress>).routees.map((routee) => this.refusal(routee)).find(Boolean);
    const { node, definition } = value;
    if (!this.nodes.includes(node) && !this.allows(node))
      return [`an actor of node ${node}`, 'Add the node to snapshot.nodes.'];
    if (this.numbers.has(definition)) return undefined;
    return [`an actor of ${definition}`, 'Add the definition to snapshot.definitions.'];
  }

  encode(value: object): Numbers | SavedRouter<Numbers> {
    if (value instanceof ActorAddress) return this.encodeAddress(value);
    return withRoutees(value as SavedRouter<ActorAddress>, (routee) => this.encodeAddress(routee));
  }

  private encodeAddress({ node, id, definition, name }: ActorAddress): Numbers {
    const { nodes, numbers, lastIds } = this;
    const at = this.indexOf(node, id);
    if (at >= 0) lastIds[at] = Math.max(lastIds[at] as number, id);
    const address: readonly [number | string, number] = at < 0 ? this.external(node, id) : [at, id];
    return numbersOf(nodes.length, ...address, numbers.get(definition) as number, name);
  }

  /** Returns the index of an actor's node, or -1 if the actor is external. */
  protected indexOf(node: string, _id: number): number {
    return this.nodes.indexOf(node);
  }

  /** Whether an address may name this node, which is not in the list. */
  protected allows(node: string): boolean {
    return isExternal(node);
  }

  protected external(node: string, id: number): readonly [node: number | string, id: number] {
    return [node, id];
  }

  decode(data: unknown): ActorAddress | RouterSnapshot {
    if (!isSavedRouter(data)) return this.decodeAddress(data);
    const follows = data.follows === undefined ? undefined : this.offerNow(data.follows);
    return new RouterSnapshot(withRoutees({ ...data, follows }, (routee) => this.decodeAddress(routee)));
  }

  private decodeAddress(data: unknown): ActorAddress {
    const [node, id, definition, name] = readNumbers(this.nodes.length, data);
    const at = typeof node === 'string' ? node : this.nodes[node];
    const of = this.definitions[definition];
    if (at === undefined || of === undefined) throw noActor();
    return new ActorAddress(at, id, of.key, name);
  }
}

/**
 * Encodes addresses for a restore. An actor of another process, or of a node that had exited and that the new system
 * lacks, becomes a stopped actor of the main node.
 */
export class RestoredAddresses extends RecordedAddresses {
  private readonly externalIds = new Map<string, number>();
  private readonly actors: SystemSnapshot['actors'];
  private actorKeys: ReadonlySet<string> | undefined = undefined;

  constructor(nodes: readonly string[], { definitions, actors }: SystemSnapshot) {
    super(nodes, definitions);
    this.actors = actors;
  }

  override encode(value: object): Numbers | SavedRouter<Numbers> {
    if (value instanceof ActorAddress) return super.encode(value);
    const hasStopped = (value as SavedRouter<ActorAddress>).routees.map((routee) => !this.hasActor(routee));
    return super.encode({ ...value, hasStopped });
  }

  /** An actor that an earlier restore made external stays so. Its id must not count as the last that the node assigned. */
  protected override indexOf(node: string, id: number): number {
    const index = super.indexOf(node, id);
    if (index !== MAIN_NODE || id <= ID_MAX - EXTERNAL_IDS) return index;
    return this.hasActor({ node, id }) ? index : -1;
  }

  private hasActor(address: Pick<ActorAddress, 'node' | 'id'>): boolean {
    this.actorKeys ??= new Set(this.actors.map(keyOf));
    return this.actorKeys.has(keyOf(address));
  }

  protected override allows(): boolean {
    return true;
  }

  protected override external(node: string, id: number): readonly [node: number, id: number] {
    const { externalIds } = this;
    const key = `${node}/${id}`;
    if (!externalIds.has(key)) externalIds.set(key, ID_MAX - externalIds.size);
    return [MAIN_NODE, externalIds.get(key) as number];
  }
}

/** Decodes records to live refs on a node that is restoring a snapshot. */
export class RestoredRefs implements ReferenceHook {
  private readonly refs: RefTable;
  private readonly interfaces: readonly Interface[];
  private readonly nodes: number;
  private readonly routers: RestoredRouters;

  constructor({ refs, nodes }: Kernel, interfaces: readonly Interface[], routers: RestoredRouters) {
    this.routers = routers;
    this.refs = refs;
    this.nodes = nodes.count;
    this.interfaces = interfaces;
  }

  is(): boolean {
    return false;
  }

  encode(): never {
    throw new TypeError('RestoredRefs cannot encode refs.');
  }

  decode(data: unknown): ActorRef | RouterTable {
    if (!isSavedRouter(data)) return this.decodeRef(data);
    return this.routers.of(withRoutees(data, (routee) => this.decodeRef(routee)));
  }

  private decodeRef(data: unknown): ActorRef {
    const [node, id, definition, name] = readNumbers(this.nodes, data);
    const of = this.interfaces[definition];
    if (typeof node === 'string' || node >= this.nodes || of === undefined) throw noActor();
    return this.refs.at(node, id, of, name);
  }
}

/** @throws TypeError */
function readNumbers(
  nodes: number,
  data: unknown,
): readonly [node: number | string, id: number, definition: number, name: string | undefined] {
  if (isCount(data)) {
    const rest = Math.trunc(data / nodes);
    const id = Math.trunc(rest / PLACES);
    if (isId(id)) return [data % nodes, id, rest % PLACES, undefined];
  } else {
    const [node, id, definition, name] = Array.isArray(data) ? (data as readonly unknown[]) : [];
    if (
      (isCount(node) || isExternal(node)) &&
      isId(id) &&
      isCount(definition) &&
      (name === null || typeof name === 'string')
    )
      return [node, id, definition, name ?? undefined];
  }
  throw noActor();
}

const noActor = (): TypeError => new TypeError('an invalid actor ref');
