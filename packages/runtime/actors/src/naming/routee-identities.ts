/**
 * The names by which consistent hashing knows actors. An identity is the same on every node, and in a cluster in every
 * process. It is a prefix of the actor's node, followed by the actor's name or id.
 *
 * Prefixes normally come from the node's position or the process's name. A restored system keeps those of its snapshot,
 * so that both its saved routers and its new ones place keys as before.
 */

import type { KernelListener } from '../kernel/extension.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { Channel } from '../nodes/control.ts';
import { type Check, listOf, optional, record, text } from '../nodes/control-check.ts';
import type { ActorRef } from '../send/ref.ts';

/** The prefixes of the identities of one node's actors. @internal */
export interface IdentityPrefixes {
  readonly node: string;
  readonly named: string;
  readonly unnamed: string;
  /** The identities of the actors that a restore has renamed, by their new names. */
  readonly renamed?: ReadonlyMap<string, string>;
}

const isTextMap: Check = (value, from) => value instanceof Map && listOf(listOf(text))([...value], from);
export const isPrefixes: Check = record([
  ['node', text],
  ['named', text],
  ['unnamed', text],
  ['renamed', optional(isTextMap)],
]);

/** Returns the prefixes of a node outside a cluster. */
export const prefixesAlone = (node: string, index: number): IdentityPrefixes => ({
  node,
  named: '',
  unnamed: `${index}/`,
});

/** Returns the prefixes of a node in a cluster. */
export const prefixesInCluster = (node: string, owner: string): IdentityPrefixes => ({
  node,
  named: `${owner}/`,
  unnamed: `${owner}/${node}/`,
});

export function identityWith(
  { named, unnamed, renamed }: IdentityPrefixes,
  { id, name }: Pick<ActorRef, 'id' | 'name'>,
): string {
  return name === undefined ? `${unnamed}${id}` : (renamed?.get(name) ?? `${named}${name}`);
}

interface PrefixesMessage {
  readonly op: 'identity-prefixes';
  readonly restored: readonly IdentityPrefixes[];
}

/** The identities of routees, as one node knows them. @internal */
export class RouteeIdentities implements KernelListener {
  private readonly kernel: Kernel;
  private readonly channel: Channel<PrefixesMessage>;
  /** Empty unless a restore has changed a prefix. */
  private restored: readonly IdentityPrefixes[] = [];

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    this.channel = kernel.control.register<PrefixesMessage>({
      'identity-prefixes': {
        fields: [['restored', listOf(isPrefixes)]],
        handle: (_from, { restored }) => {
          this.restored = restored;
        },
      },
    });
  }

  /**
   * Returns the identity of each actor. Several processes may be restored from one snapshot, and their actors would then
   * tie for every key. Those actors get the identities that they would have without a restore.
   */
  ofAll(refs: readonly ActorRef[]): string[] {
    const { remote } = this.kernel.nodes;
    const all = refs.map((ref) => {
      const usual = identityWith(this.usualPrefixes(ref.nodeIndex), ref);
      return { usual, identity: this.restoredIdentity(ref) ?? usual, owner: remote?.processOf(ref.nodeIndex) };
    });
    const byIdentity = Map.groupBy(all, ({ identity }) => identity);
    return all.map(({ usual, identity, owner }) =>
      byIdentity.get(identity)?.some((other) => other.owner !== owner) ? usual : identity,
    );
  }

  /** Returns an actor's identity if a restore of its process has changed any prefix. */
  restoredIdentity(ref: ActorRef): string | undefined {
    const { nodes, refs } = this.kernel;
    if (nodes.isRemote(ref.nodeIndex)) return refs.restoredIdentities.get(ref);
    return this.restored.length === 0 ? undefined : identityWith(this.prefixesOf(ref.nodeIndex), ref);
  }

  /** Returns the prefixes of a node of this process. */
  prefixesOf(index: number): IdentityPrefixes {
    const { restored } = this;
    const usual = this.usualPrefixes(index);
    const saved = restored.find(({ node }) => node === usual.node);
    if (saved !== undefined) return saved;
    // A new node may have the former position of a restored one.
    let { unnamed } = usual;
    while (restored.some((other) => other.unnamed === unnamed)) unnamed += '+';
    return { node: usual.node, named: restored[0]?.named ?? usual.named, unnamed };
  }

  /** Gives all nodes the prefixes of a snapshot. Call it on the main node, before any actor is restored. */
  restore(prefixes: readonly IdentityPrefixes[]): void {
    const { nodes } = this.kernel;
    const isUsual = ({ node, named, unnamed, renamed }: IdentityPrefixes): boolean => {
      const usual = this.usualPrefixes(nodes.all.indexOf(node));
      return named === usual.named && unnamed === usual.unnamed && renamed === undefined;
    };
    if (prefixes.every(isUsual)) return;
    this.restored = prefixes;
    for (const node of nodes.othersUp()) this.onNodeUp(node);
  }

  /** Every node sends the prefixes to a node that starts, so that they arrive before any of its spawns. */
  onNodeUp(node: number): void {
    const { restored, kernel } = this;
    if (restored.length > 0 && !kernel.nodes.isRemote(node))
      this.channel.send(node, { op: 'identity-prefixes', restored });
  }

  private usualPrefixes(index: number): IdentityPrefixes {
    const { nodes } = this.kernel;
    const name = nodes.nameOf(index);
    const owner = nodes.remote?.processOf(index);
    if (owner === undefined) return prefixesAlone(name, index);
    // The name of a node of another process begins with that of the process.
    return prefixesInCluster(nodes.isRemote(index) ? name.slice(owner.length + 1) : name, owner);
  }
}
