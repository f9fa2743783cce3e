/**
 * The initiator starts a snapshot, collects the parts and announces when the snapshot has completed or been aborted.
 */
import { compareIds, type NodeId, type RequestId } from '@troupe/protocol';
import { type LocalSnapshot, SNAPSHOT_VERSION } from './global-snapshot.ts';
import type { AbortReason } from './messages.ts';
import { giveUp, record } from './recording.ts';
import { ENDED_MAX, OWN, SNAPSHOTS_MAX, type SnapshotState, type Step, type Taking } from './state.ts';

export function take(step: Step, request: RequestId | null): void {
  const { state, out, rules } = step;
  const id = rules.nextId(state);
  const taking: Taking = { id, request, parts: new Map() };
  if (state.takings.size >= SNAPSHOTS_MAX)
    return reject(step, taking, 'too many snapshots at once', state.topology.nodes);
  state.takings.set(id, taking);
  out.setTimer({ scope: OWN, name: id }, state.snapshotTicks);
  record(step, id, state.self);
  // No marker reaches a node that has no channel path from here, so tell those nodes to start directly.
  for (const node of rules.toBeBegun(state)) out.send(node, { kind: 'begin', id, initiator: state.self });
}

export function onPart(step: Step, from: NodeId, id: string, part: LocalSnapshot, core: string): void {
  const { state, out, rules } = step;
  const taking = state.takings.get(id);
  if (taking === undefined || part.node !== from) return out.ignore('a part of no snapshot that is taken here');
  taking.parts.set(from, part);
  if (rules.expectedParts(state).some((node) => !taking.parts.has(node))) return;
  const parts = [...taking.parts.values()].sort((a, b) => compareIds(a.node, b.node));
  end(step, taking);
  const snapshot = { version: SNAPSHOT_VERSION, id, core, initiator: state.self, parts } as const;
  out.reply(taking.request, { kind: 'global-snapshot', snapshot });
}

/** Tells the initiator that this node cannot complete the snapshot. */
export function object({ state, out }: Step, id: string, initiator: NodeId, reason: AbortReason): void {
  remember(state, id);
  out.send(initiator, { kind: 'objection', id, reason });
}

export function abort(step: Step, id: string, reason: AbortReason): void {
  const taking = step.state.takings.get(id);
  if (taking === undefined) return step.out.ignore('an objection to no snapshot that is taken here');
  const { state, rules } = step;
  const marked = [...(state.recordings.get(rules.keyOf(id))?.channels ?? [])].filter(
    ([, { expected }]) => expected !== null,
  );
  end(step, taking);
  reject(step, taking, reason, [state.self, ...marked.map(([from]) => from)]);
}

/** Aborts the snapshots in progress, because the restarted node has lost its recordings and missed messages. */
export function onPeerRestarted(step: Step): void {
  const { state, rules } = step;
  if (!rules.mindsRestarts()) return;
  for (const id of [...state.takings.keys()]) abort(step, id, 'a node restarted');
  for (const { id, initiator } of [...state.recordings.values()]) {
    giveUp(state, id);
    object(step, id, initiator, 'a node restarted');
  }
}

export function onEnded({ state }: Step, id: string): void {
  giveUp(state, id);
  remember(state, id);
}

function end({ state, out }: Step, { id }: Taking): void {
  state.takings.delete(id);
  out.cancelTimer({ scope: OWN, name: id });
  for (const node of state.topology.nodes) if (node !== state.self) out.send(node, { kind: 'ended', id });
  giveUp(state, id);
  remember(state, id);
}

/** @param heard The nodes that are known to have started the snapshot. */
function reject(
  { state, out }: Step,
  { id, request, parts }: Taking,
  reason: AbortReason,
  heard: readonly NodeId[],
): void {
  const missing = state.topology.nodes.filter((node) => !parts.has(node));
  const silent = missing.filter((node) => !heard.includes(node));
  out.reply(request, { kind: 'global-snapshot-aborted', id, reason, missing, silent });
}

function remember({ ended }: SnapshotState, id: string): void {
  ended.delete(id);
  ended.add(id);
  if (ended.size > ENDED_MAX) ended.delete(ended.values().next().value as string);
}
