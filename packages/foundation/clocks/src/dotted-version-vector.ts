/**
 * Dotted version vector sets, which track the versions of one key in a replicated store.
 *
 * Each write carries a context that describes the versions that the client had read. The write replaces those versions
 * and becomes a sibling of the others. A write that has read all versions leaves exactly one, however many clients
 * share a server. A plain version vector would either accumulate siblings or lose writes.
 *
 * @paper Almeida, Baquero, Gonçalves, Preguiça, Fonte: Scalable and accurate causality tracking for eventually
 * consistent stores (DAIS 2014)
 */
import type { NodeId } from '@troupe/protocol';
import { compareVectors, type Vector } from './vector-clock.ts';

/** The versions of one key. For each server, it holds the number of writes and the current values, newest first. */
export type VersionSet<V> = ReadonlyMap<NodeId, { readonly count: number; readonly values: readonly V[] }>;

/** Returns the version set of a key that has never been written. */
export const emptyVersions = <V>(): VersionSet<V> => new Map();

/** Returns the causal context of a read. The client passes it to `writeVersion` with its next write. */
export function contextOf<V>(versions: VersionSet<V>): Vector {
  return new Map([...versions].map(([server, { count }]) => [server, count]));
}

/** Returns the current values. There is more than one if writes were concurrent. */
export function siblingsOf<V>(versions: VersionSet<V>): V[] {
  return [...versions.values()].flatMap(({ values }) => values);
}

/** Returns a new version set in which `value`, written through `server`, replaces the versions covered by `context`. */
export function writeVersion<V>(versions: VersionSet<V>, context: Vector, server: NodeId, value: V): VersionSet<V> {
  const written = new Map(supersede(versions, context));
  // The context may cover versions that this server has not seen. Record them as already superseded.
  for (const [node, count] of context)
    if (count > (written.get(node)?.count ?? 0)) written.set(node, { count, values: [] });
  const { count, values } = written.get(server) ?? { count: 0, values: [] };
  return written.set(server, { count: count + 1, values: [value, ...values] });
}

/** Merges the version sets of two replicas, keeping each version that neither replica knows to be superseded. */
export function syncVersions<V>(a: VersionSet<V>, b: VersionSet<V>): VersionSet<V> {
  const merged = new Map(a);
  for (const [server, theirs] of b) {
    const ours = merged.get(server);
    merged.set(server, ours === undefined ? theirs : mergeColumn(ours, theirs));
  }
  return merged;
}

/** Returns whether the causal history of `b` strictly contains that of `a`. */
export function isSuperseded<V>(a: VersionSet<V>, b: VersionSet<V>): boolean {
  return compareVectors(contextOf(a), contextOf(b)) === 'before';
}

type Column<V> = { readonly count: number; readonly values: readonly V[] };

/** A column's values have the numbers `count`, `count − 1` and so on. All lower numbers have been superseded. */
function mergeColumn<V>(a: Column<V>, b: Column<V>): Column<V> {
  const [newer, older] = a.count >= b.count ? [a, b] : [b, a];
  const kept = newer.count - older.count + older.values.length;
  return { count: newer.count, values: newer.values.slice(0, kept) };
}

function supersede<V>(versions: VersionSet<V>, context: Vector): VersionSet<V> {
  return new Map(
    [...versions].map(([server, { count, values }]) => [
      server,
      { count, values: values.slice(0, Math.max(0, count - (context.get(server) ?? 0))) },
    ]),
  );
}
