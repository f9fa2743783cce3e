/**
 * Restores a snapshot into a new system. Each node resumes from its part instead of receiving a `start` event.
 *
 * A node first resends its messages that were in flight, which preserves channel order. It then sets its timers to
 * their remaining times and repeats the persists that were in flight.
 */
import { assertOption, clonePlain, type Effects, type NodeId } from '@troupe/protocol';
import { malformedAt } from './form.ts';
import { type CoreSnapshot, type GlobalSnapshot, messagesInFlight, SNAPSHOT_VERSION } from './global-snapshot.ts';
import type { SnapshotState } from './state.ts';
import type { Topology } from './topology.ts';

/** @internal The data that one node needs in order to resume from a snapshot. */
export interface RestoredPart {
  readonly core: CoreSnapshot<unknown, unknown>;
  /** The messages from this node that were in flight. */
  readonly underWay: readonly { readonly to: NodeId; readonly message: unknown }[];
}

/** @throws TROUPE_CORE_OPTIONS if the snapshot is malformed, or is from another core or set of nodes. */
export function partOf(
  snapshot: GlobalSnapshot,
  core: string,
  self: NodeId,
  { nodes, outbound }: Topology,
): RestoredPart {
  const { version } = (snapshot ?? {}) as Partial<GlobalSnapshot>;
  assertOption(version === SNAPSHOT_VERSION, `a snapshot of version ${SNAPSHOT_VERSION} to restore`, version);
  const malformed = malformedAt(snapshot);
  assertOption(malformed === undefined, 'a snapshot of cores to restore', { malformed });
  const { core: taken, parts } = snapshot;
  assertOption(taken === core, `a snapshot of the core '${core}' to restore`, taken);
  const part = parts.find(({ node }) => node === self);
  const of = parts.map(({ node }) => node);
  assertOption(
    part !== undefined && of.length === nodes.length && nodes.every((node) => of.includes(node)),
    `a snapshot of the nodes ${nodes.join(', ')} to restore`,
    of.join(', '),
  );
  const underWay = messagesInFlight(snapshot).filter(({ from }) => from === self);
  for (const { to } of [...underWay, ...part.core.held])
    assertOption(
      outbound.includes(to),
      'options.channels to include every channel on which the snapshot has messages',
      { from: self, to },
    );
  return { core: part.core, underWay };
}

// biome-ignore lint/suspicious/noExplicitAny: the core's shape is known only at run time.
export function resume(state: SnapshotState, restored: RestoredPart, port: Effects<any>): void {
  const { core, underWay } = clonePlain(restored);
  state.core = core.state;
  for (const { to, message } of underWay) port.send(to, message);
  for (const { timer, left } of core.timers) port.setTimer(timer, left);
  for (const label of core.failed) state.failed.add(label);
  for (const { token, record } of core.persists) port.persist(token, record);
  for (const { to, message, after } of core.held) port.send(to, message, after);
}
