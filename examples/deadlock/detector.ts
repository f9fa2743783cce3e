/**
 * Finds a cycle in the wait-for graph. Each philosopher waits for at most one other, so a cycle is a deadlock. Deadlock
 * is a stable property: once it holds, it holds forever.
 */
import type { NodeId } from 'troupe/protocol';
import { type GlobalSnapshot, messagesInFlight } from 'troupe/snapshot';
import type { ForkMessage, PhilosopherState } from './philosophers.ts';

export type Snapshot = GlobalSnapshot<PhilosopherState, ForkMessage>;
/** Returns the nodes of a cycle in order, or an empty array if there is none. */
export type Detector = (snapshot: Snapshot) => readonly NodeId[];

/** A philosopher that needs a fork waits for its holder, unless the fork is already in flight. */
export const deadlocked: Detector = (snapshot) => {
  const isInFlight = (from: NodeId, to: NodeId, kind: ForkMessage['kind']): boolean =>
    messagesInFlight(snapshot).some((each) => each.from === from && each.to === to && each.message.kind === kind);
  return cycleIn(snapshot, (node, holder, awaited) => !isInFlight(holder, node, awaited));
};

/** Deliberately wrong: ignores forks in flight. */
export const statesAlone: Detector = (snapshot) => cycleIn(snapshot, () => true);

function cycleIn(
  { parts }: Snapshot,
  isWaiting: (node: NodeId, holder: NodeId, awaited: 'lend' | 'return') => boolean,
): NodeId[] {
  const waitsFor = new Map<NodeId, NodeId>();
  for (const { node, core } of parts) {
    const { phase, left, right } = core.state;
    if (phase === 'waits for its fork' && isWaiting(node, left, 'return')) waitsFor.set(node, left);
    if (phase === 'waits for the right one' && isWaiting(node, right, 'lend')) waitsFor.set(node, right);
  }
  for (const start of waitsFor.keys()) {
    const path = [start];
    for (let next = waitsFor.get(start); next !== undefined; next = waitsFor.get(next)) {
      if (path.includes(next)) return path.slice(path.indexOf(next));
      path.push(next);
    }
  }
  return [];
}
