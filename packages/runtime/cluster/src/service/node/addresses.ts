/**
 * Translates node indexes and refs, which mean something only within a process, to and from their cluster-wide form.
 *
 * A ref carries the handler names of its own process's version, so a sender never relies on its own copy of a
 * definition. It also carries a seal that only its process can compute. Without one, a peer could forge a ref to an
 * unlisted actor and have a listed actor send messages to it.
 */

import { createHmac } from 'node:crypto';
import { contextIn, innerExtra, isCount, type Kernel, withContext } from '@troupe/actors';
import { type ActorRef, EntityAddress, UNKNOWN } from '@troupe/actors/host';
import { RouteeIdentities } from '@troupe/actors/internal';
import type { ReferenceHook } from '@troupe/codec';
import { isFields, malformed } from '../broker/records.ts';
import { isName } from '../settings.ts';
import type { AllowList } from './allow-list.ts';
import { incarnationOf, type NodeTable } from './node-table.ts';

/** The identity of this process. */
export interface Identity {
  readonly process: string;
  readonly incarnation: string;
  /** The key for seals. It never leaves the process. */
  readonly secret: string;
}

/** A node's id, process and name, separated by line feeds. */
type WireNode = string;

const isNodeId = (value: unknown): value is string =>
  typeof value === 'string' && /^[0-9a-f]{16}\.(?:0|[1-9]\d{0,2})$/.test(value);

/** In a chain of callers, the usual entry is an actor on the sending node, which is written as this number. */
const SENDING_NODE = 0;
const CHAIN_MAX = 1_024;
/** The limit for the text in a ref. Its interface is cached, so a peer must not be able to make it huge. */
const REF_TEXT_MAX = 65_536;

export class Addresses implements ReferenceHook {
  readonly isForMessages = true;
  private readonly kernel: Kernel;
  private readonly self: Identity;
  private readonly table: NodeTable;
  private readonly allowed: AllowList;
  private readonly identities: RouteeIdentities;
  private readonly ownSeals = new WeakMap<ActorRef, number>();

  constructor(kernel: Kernel, self: Identity, table: NodeTable, allowed: AllowList) {
    this.kernel = kernel;
    this.self = self;
    this.table = table;
    this.allowed = allowed;
    this.identities = kernel.use(RouteeIdentities);
  }

  encodeNode(index: number): WireNode {
    const node = this.table.at(index);
    if (node !== undefined) return `${node.id}\n${node.process}\n${node.name}`;
    return `${this.self.incarnation}.${index}\n${this.self.process}\n${this.kernel.nodeName(index)}`;
  }

  /** Returns a node's index in this process. @throws TROUPE_FRAME_MALFORMED */
  decodeNode(wire: unknown): number {
    const [id, process, name] = typeof wire === 'string' ? wire.split('\n', 3) : [];
    if (!isNodeId(id) || !isName(process) || !isName(name)) throw malformed('node');
    if (incarnationOf(id) !== this.self.incarnation) return this.table.add({ id, process, name });
    const index = Number(id.slice(id.indexOf('.') + 1));
    if (index >= this.kernel.nodes.count) throw malformed('node');
    return index;
  }

  /** Translates the chain of callers in the `extra` value of an outbound ask. */
  encodeExtra(extra: unknown): unknown {
    const { index } = this.kernel;
    return mapChain(extra, (node) => (node === index ? SENDING_NODE : this.encodeNode(node as number)));
  }

  /** @throws TROUPE_FRAME_MALFORMED */
  decodeExtra(extra: unknown, from: number): unknown {
    // The first caller becomes `ctx.sender`, so it cannot be trusted to be anywhere but on the sending node.
    return mapChain(extra, (node, at) => (node === SENDING_NODE || at === 0 ? from : this.decodeNode(node)));
  }

  is(value: object): boolean {
    return this.kernel.refs.is(value);
  }

  refusal(value: object): readonly [got: string, advice: string] | undefined {
    const ref = value as ActorRef;
    const { refs, nodes } = this.kernel;
    if (ref.kernel !== this.kernel || value instanceof EntityAddress) return refs.refusal(ref);
    const isRemote = nodes.isRemote(ref.nodeIndex);
    if (isRemote ? refs.seals.has(ref) : this.allowed.byKey(ref.interface.key) !== undefined) return undefined;
    return isRemote || ref.interface === UNKNOWN
      ? [`a ref of which only the address is known, ${ref}`, 'Let that actor send ctx.self in a message.']
      : [
          `a ref that other processes may not use, ${ref}`,
          `Add ${ref.interface.name} to the definitions option of createSystem.`,
        ];
  }

  encode(value: object): unknown {
    if (value instanceof EntityAddress) return value.toData();
    const ref = value as ActorRef;
    const [node, id, key, kinds, streams, name, seal] = this.kernel.refs.encodeActor(ref);
    // The key of a remote ref is its incarnation, `#` and the name of its definition.
    const definition = this.allowed.byKey(key)?.name ?? key.slice(key.indexOf('#') + 1);
    if (seal === undefined && !this.ownSeals.has(ref)) this.ownSeals.set(ref, this.sealOf(node, id, definition));
    const data = [this.encodeNode(node), id, definition, kinds, streams, name, seal ?? this.ownSeals.get(ref)];
    const identity = this.identities.restoredIdentity(ref);
    if (identity !== undefined) data.push(identity);
    return data;
  }

  /** @throws TROUPE_FRAME_MALFORMED */
  decode(data: unknown): object {
    if (EntityAddress.isData(data)) return EntityAddress.decode(this.kernel, data);
    const [wire, id, definition, kinds, streams, name, seal, identity] = Array.isArray(data) ? (data as unknown[]) : [];
    if (!isCount(id) || typeof definition !== 'string' || !Array.isArray(kinds) || !isCount(seal))
      throw malformed('ref');
    const length = kinds.reduce((sum: number, kind) => sum + (typeof kind === 'string' ? kind.length : 0), 0);
    const identityLength = typeof identity === 'string' ? identity.length : 0;
    if (definition.length + length + identityLength > REF_TEXT_MAX) throw malformed('ref');
    const node = this.decodeNode(wire);
    const remote = this.table.at(node);
    if (remote !== undefined) {
      const key = `${incarnationOf(remote.id)}#${definition}`;
      const ref = [node, id, key, kinds, streams, name, seal];
      if (identity !== undefined) ref.push(identity);
      return this.kernel.refs.decodeActor(ref);
    }
    const own = this.allowed.byName(definition);
    if (own === undefined || seal !== this.sealOf(node, id, definition)) throw malformed('ref');
    return this.kernel.refs.decodeActor([node, id, own.key, own.kinds, own.streams, name]);
  }

  private sealOf(node: number, id: number, definition: string): number {
    return createHmac('sha256', this.self.secret).update(`${node}/${id}/${definition}`).digest().readUIntLE(0, 6);
  }
}

/** Rewrites the node of each caller, and keeps the message context and the mark of an ask that opens a stream. */
function mapChain(extra: unknown, mapNode: (node: unknown, at: number) => unknown): unknown {
  const inner = innerExtra(extra);
  const opens = isFields(inner) && Object.hasOwn(inner, 'opens');
  const callers = opens ? inner['opens'] : inner;
  const chain = (Array.isArray(callers) ? callers.slice(0, CHAIN_MAX) : undefined)?.map((caller: unknown, at) => {
    if (!Array.isArray(caller)) throw malformed('chain of callers');
    return [mapNode(caller[0], at), caller[1]];
  });
  return withContext(contextIn(extra), opens ? { opens: chain ?? [] } : chain);
}
