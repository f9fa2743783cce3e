/**
 * Restores a snapshot into a fresh system. All nodes complete each phase before the next begins:
 *
 * 1. Load the definitions, whose handlers may have changed.
 * 2. Create the actors, paused, and migrate their states.
 * 3. Resend the messages that were in flight, and resume the actors.
 *
 * A failure in the first phase creates no actors. After any failure, the caller shuts the system down.
 */

import { isTroupeError } from '@troupe/protocol';
import { ActorType } from '../definition/actor-type.ts';
import { Interface } from '../definition/interface.ts';
import { actorError } from '../errors.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { RouteeIdentities } from '../naming/routee-identities.ts';
import type { ActorRef } from '../send/ref.ts';
import { type ActorAddress, actorText } from './actor-address.ts';
import { actorsOf } from './actors-of.ts';
import { mustBeSnapshot } from './check-snapshot.ts';
import { inOneSystem, unsafeMembers } from './one-system.ts';
import { isEncodedRecord } from './outline.ts';
import { joined } from './read-records.ts';
import { type Piece, RecordWriter } from './record-writer.ts';
import { type RecordedAddresses, RestoredAddresses } from './recorded-refs.ts';
import { outlineOf } from './recorded-snapshot.ts';
import { type NodePlan, type RestorePlan, restorePlan } from './restore-plan.ts';
import { RestoredActors } from './restored-actors.ts';
import { Restoring } from './restoring.ts';
import { prefixesIn } from './saved-prefixes.ts';
import type { MessageOf } from './snapshot-control.ts';
import { suspendedError, type WhyStuck } from './suspended.ts';
import type { ActorSnapshot, DefinitionSnapshot, SystemSnapshot } from './system-snapshot.ts';

/** The most actors per control message. */
const HEADS = 1_024;
/** The most parts of a record per control message. */
const PARTS = 64;

/** @throws TROUPE_SNAPSHOT_INVALID, TROUPE_SNAPSHOT_MISMATCH */
function mustFit(snapshot: unknown, nodes: readonly string[]): SystemSnapshot {
  const checked = mustBeSnapshot(snapshot);
  const missing = checked.nodes.map(({ name }) => name).filter((name) => !nodes.includes(name));
  if (missing.length > 0)
    throw actorError(
      'TROUPE_SNAPSHOT_MISMATCH',
      `The snapshot has the nodes ${checked.nodes.map(({ name }) => name).join(', ')}, but this system has ${nodes.join(', ')} and lacks ${missing.join(', ')}. Nothing was restored.`,
      { missing },
    );
  return checked;
}

/**
 * @param ready called when all actors exist and none has run yet. Only a simulation of actors passes it. That has
 * none of the original's stores, and must not write to real ones.
 * @throws (rejects) TROUPE_SNAPSHOT_INVALID, TROUPE_SNAPSHOT_MISMATCH, TROUPE_SNAPSHOT_SUSPENDED
 */
export async function restoreSystem(kernel: Kernel, given: SystemSnapshot, ready?: () => void): Promise<void> {
  const outline = mustFit(outlineOf(given), kernel.nodes.all);
  const snapshot = inOneSystem(withoutUnsafeMembers(kernel, outline), kernel.name);
  kernel.use(RouteeIdentities).restore(prefixesIn(outline, snapshot.actors, kernel.nodes.remote !== undefined));
  const { channel } = kernel.use(Restoring);
  const root = kernel.root.cell;
  const plan: RestorePlan = restorePlan(kernel, root === undefined ? 0 : kernel.refs.exportId(root), snapshot);
  if (plan.orphans.length > 0)
    kernel.host.log.warn(
      { actors: plan.orphans },
      'not restoring actors whose supervisor had stopped when the snapshot was taken',
    );
  if (plan.unordered.length > 0)
    kernel.host.log.warn(
      { actors: plan.unordered },
      'the snapshot lacks the start order of these supervisors, so their children are restored in the order of their nodes',
    );
  const addresses = new RestoredAddresses(kernel.nodes.all, snapshot);
  const current = new Map<string, DefinitionSnapshot>();
  await onAll(plan, async (node) => {
    for (const definition of await prepare(kernel, snapshot, addresses, node, ready === undefined))
      addCurrent(current, definition);
  });
  // No node loads a definition that has only stopped actors, but the application may have.
  for (const { key } of snapshot.definitions) {
    const of = current.has(key) ? undefined : ActorType.find(key)?.interface;
    if (of !== undefined) current.set(key, { key, kinds: of.kinds, streams: of.streams });
  }
  const loaded = [...current.values()];
  try {
    await onAll(plan, ({ node, lastId: recorded, stamp }) => {
      const lastId = Math.max(recorded, addresses.lastIds[node] as number);
      return channel.call(node, { op: 'restore-create', lastId, stamp, loaded });
    });
  } catch (error) {
    await Promise.allSettled(plan.nodes.map(({ node }) => channel.call(node, { op: 'restore-over' })));
    throw error;
  }
  listForServices(kernel, snapshot);
  ready?.();
  await onAll(plan, ({ node }) => channel.call(node, { op: 'restore-begin' }));
}

/** Refs address handlers by index, so all nodes must have loaded the same code. @throws TROUPE_SNAPSHOT_MISMATCH */
function addCurrent(current: Map<string, DefinitionSnapshot>, definition: DefinitionSnapshot): void {
  const { key, kinds } = definition;
  const other = current.get(key)?.kinds ?? kinds;
  current.set(key, definition);
  if (other.join() === kinds.join()) return;
  throw actorError(
    'TROUPE_SNAPSHOT_MISMATCH',
    `The nodes have loaded different versions of ${key}, with the handlers [${other.join(', ')}] and [${kinds.join(', ')}]. Restore the snapshot in a new process. Nothing was restored.`,
    { definition: key },
  );
}

function withoutUnsafeMembers({ nodes, host }: Kernel, snapshot: SystemSnapshot): SystemSnapshot {
  const unsafe = unsafeMembers(snapshot, nodes.remote !== undefined);
  if (unsafe.length === 0) return snapshot;
  host.log.warn({ actors: unsafe.map(actorText) }, 'not restoring protocol members that could damage their live group');
  return { ...snapshot, actors: snapshot.actors.filter((actor) => !unsafe.includes(actor)) };
}

function listForServices(kernel: Kernel, { actors }: SystemSnapshot): void {
  for (const actor of actors) {
    const { name, parent, core, argument } = actor;
    if (name === undefined || parent !== undefined) continue;
    const member = core && { ...(argument as { group: string; options: unknown }), isInMemory: core.isInMemory };
    kernel.use(RestoredActors).byName.set(name, { ref: refAt(kernel, actor), member });
  }
}

/** @returns the current form of the definitions that the node has loaded */
async function prepare(
  kernel: Kernel,
  { definitions }: SystemSnapshot,
  addresses: RecordedAddresses,
  { node, own, heads, records }: NodePlan,
  hasStores: boolean,
): Promise<readonly DefinitionSnapshot[]> {
  const sendControl = async (part: Partial<MessageOf<'restore-part'>>): Promise<unknown> => {
    const nothing = { definitions: [], own: [], heads: [], piece: undefined };
    return await kernel.use(Restoring).channel.call(node, { op: 'restore-part', ...nothing, ...part });
  };
  const loaded = (await sendControl({ definitions, own })) as readonly DefinitionSnapshot[];
  for (let at = 0; at < heads.length; at += HEADS) await sendControl({ heads: heads.slice(at, at + HEADS), hasStores });
  const pieces: Piece[] = [];
  const writer = new RecordWriter(kernel.host.inspector, addresses);
  writer.begin((piece) => pieces.push(piece));
  // Send each piece as soon as it is full, to limit memory use.
  for (const [at, record] of records.entries()) {
    if (record.record === 'actor' && isEncodedRecord(record.state)) {
      const { id, state } = record;
      for (let first = 0; first < state.parts.length; first += PARTS)
        await sendControl({ encoded: { id, bytes: joined(state.parts.slice(first, first + PARTS)) } });
      writer.write({ ...record, argument: undefined, state: undefined, refs: state.refs });
    } else writer.write(record);
    if (at === records.length - 1) writer.flush();
    for (const piece of pieces.splice(0)) await sendControl({ piece });
  }
  return loaded;
}

/** Runs a phase on all nodes. Errors about suspended actors are merged into one. */
async function onAll(plan: RestorePlan, act: (node: NodePlan) => Promise<unknown>): Promise<void> {
  const ends = await Promise.allSettled(plan.nodes.map(act));
  const errors = ends.flatMap((end) => (end.status === 'rejected' ? [end.reason as unknown] : []));
  if (errors.length === 0) return;
  const other = errors.find((error) => !isTroupeError(error, 'TROUPE_SNAPSHOT_SUSPENDED'));
  if (other !== undefined) throw other;
  const all = errors.map((error) => (error as { data: { actors: string[]; why: WhyStuck[] } }).data);
  throw suspendedError(
    all.flatMap(({ actors }) => actors),
    all.flatMap(({ why }) => why),
  );
}

/** @throws TROUPE_NODE_UNKNOWN */
export function refAt(kernel: Kernel, { node, id, definition, name }: ActorAddress | ActorSnapshot): ActorRef {
  const { nodes, refs, index } = kernel;
  const place = nodes.place(node);
  const of = Interface.find(definition);
  if (place !== index) return of === undefined ? refs.stranger(place, id) : refs.remote(place, id, of, name);
  // In the original system, actors are exported lazily. Export them all now so that the id can be found.
  if (id > refs.allKnownTo) {
    for (const cell of actorsOf(kernel)) refs.exportId(cell);
    refs.allKnownTo = kernel.lifecycle.lastSerial;
  }
  return refs.stranger(place, id);
}
