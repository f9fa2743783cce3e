/** Finds the prefixes by which consistent hashing knew the actors of a snapshot. */

import { type IdentityPrefixes, identityWith, prefixesAlone, prefixesInCluster } from '../naming/routee-identities.ts';
import { keyOf } from './actor-address.ts';
import { originOf } from './recorded-snapshot.ts';
import type { ActorSnapshot, NodeSnapshot, SystemSnapshot } from './system-snapshot.ts';

/**
 * @param restored the actors under the names that they get in the new system
 * @param isInCluster whether the new system joins a cluster
 */
export function prefixesIn(
  snapshot: SystemSnapshot,
  restored: readonly ActorSnapshot[],
  isInCluster: boolean,
): IdentityPrefixes[] {
  const newNames = new Map(restored.flatMap((actor) => (actor.name === undefined ? [] : [[keyOf(actor), actor.name]])));
  return snapshot.nodes.flatMap((node) => {
    const prefixes =
      snapshot.identityPrefixes?.find((saved) => saved.node === node.name) ?? derived(snapshot, node, isInCluster);
    if (prefixes === undefined) return [];
    const renamed = new Map(prefixes.renamed);
    for (const actor of snapshot.actors) {
      if (actor.node !== node.name || actor.name === undefined) continue;
      const name = newNames.get(keyOf(actor)) ?? actor.name;
      if (name !== actor.name) renamed.set(name, identityWith(prefixes, actor));
    }
    return renamed.size === 0 ? prefixes : { ...prefixes, renamed };
  });
}

/** Returns the prefixes of a node that was recorded before release 0.7, if the snapshot implies them. */
function derived(
  snapshot: SystemSnapshot,
  { name, process: owner }: NodeSnapshot,
  isInCluster: boolean,
): IdentityPrefixes | undefined {
  if (owner !== undefined) {
    // A cluster snapshot names its nodes `process.node`.
    const start = name.startsWith(`${owner}.`) ? owner.length : name.lastIndexOf('.');
    return { ...prefixesInCluster(name.slice(start + 1), owner), node: name };
  }
  // The snapshot of one process lacks that process's name, so the new process must have the same.
  if (isInCluster) return undefined;
  const names = originOf(snapshot)?.names ?? snapshot.nodes.map((node) => node.name);
  return prefixesAlone(name, names.indexOf(name));
}
