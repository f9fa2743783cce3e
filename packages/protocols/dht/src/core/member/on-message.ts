/** Validates a peer's message, compares its epoch and generation with this member's, and dispatches it. */
import { type NodeId, unreachable } from '@troupe/protocol';
import { type DhtMessage, isDhtMessage } from '../messages/messages.ts';
import { onHandedOff, onHandoff } from '../repair/handoff.ts';
import { onPurge, onPurged } from '../repair/purge.ts';
import { onChunk, onCompare, onCompared, onPull } from '../repair/sync.ts';
import { checkSameLayout } from '../ring/ring.ts';
import { send } from '../state/journal.ts';
import { noteMemory } from '../state/memory.ts';
import type { Step } from '../state/state.ts';
import { onProbed, onValues, onWritten } from './coordinator.ts';
import { onRead, onWrite } from './replica.ts';
import { adoptRing, advanceTransition, onTransferred } from './ring-change.ts';

export function onMessage(step: Step, from: NodeId, message: DhtMessage): void {
  const { state, out, rules } = step;
  const { ring, me, active } = state.view;
  if (!isDhtMessage(ring.layout, message)) return out.ignore('malformed message');
  const { store, epoch, generation, clock, body } = message;
  const isForeign = state.origin !== undefined && (message.origin ?? state.origin) !== state.origin;
  if (store !== ring.layout.store || isForeign) return out.ignore('message from another ring');
  if (epoch === ring.epoch && me !== null && rules.hasMissedPurge(state.generation, generation))
    state.isOutdated = true;
  if (state.isOutdated) return out.ignore('message for a member with outdated records');
  if (clock > state.clock) state.clock = clock;
  if (from !== state.self) noteMemory(state, from, message.isFull === true && active.includes(from));
  if (body.kind === 'ring') {
    if (body.ring.epoch <= ring.epoch) return;
    if (checkSameLayout(ring.layout, body.ring.layout) !== undefined) return out.ignore('message from another ring');
    return adoptRing(step, body.ring);
  }
  // The member that is ahead sends its ring to the other one.
  if (epoch !== ring.epoch) send(step, from, epoch < ring.epoch ? { kind: 'ring', ring } : { kind: 'ping' });
  if (body.kind === 'ping') return;
  if (!rules.acceptsEpoch(epoch, ring.epoch)) return out.ignore('message from another epoch');
  if (me === null) return out.ignore('message for a member outside the ring');
  if (!active.includes(from)) return out.ignore('message from outside the ring');
  if (generation < state.generation - 1) return out.ignore('message from before a purge');
  dispatch(step, from, message);
}

function dispatch(step: Step, from: NodeId, { generation, body }: DhtMessage): void {
  const { state, out } = step;
  switch (body.kind) {
    case 'ping':
    case 'ring':
      return;
    case 'write':
      return onWrite(step, from, body);
    case 'written':
      return onWritten(step, from, body);
    case 'read':
      return onRead(step, from, body);
    case 'values':
      return onValues(step, from, body);
    case 'handoff':
      return onHandoff(step, from, body);
    case 'handed-off':
      return onHandedOff(step, from, body);
    case 'compare':
      return onCompare(step, from, body);
    case 'compared':
      onProbed(step, from, body.id);
      onCompared(step, body);
      return advanceTransition(step);
    case 'pull':
      return onPull(step, from, body);
    case 'chunk':
      onChunk(step, body);
      return advanceTransition(step);
    case 'transferred':
      return from === state.self ? onTransferred(step) : out.ignore('malformed message');
    case 'purge':
      return onPurge(step, from, generation, body);
    case 'purged':
      return onPurged(step, from, body);
    default:
      return unreachable(body);
  }
}
