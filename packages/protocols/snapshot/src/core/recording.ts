/**
 * Recording on each node. When a node first learns of a snapshot, it records its state and sends a marker on every
 * outbound channel in the same step. It then records the messages on each inbound channel until that channel is
 * complete.
 *
 * On a FIFO channel, the marker's position defines the cut. On other channels, the marker carries the number of
 * messages sent before it, and each message lists the snapshots that its sender had recorded. A message that lists an
 * unknown snapshot was sent after the cut, so the receiver records its state before handling it.
 *
 * @paper Chandy, Lamport: Distributed snapshots (TOCS 1985) §3.2; Lai, Yang: On distributed snapshots (IPL 1987)
 */
import { assertDefined, type NodeId, type Ticks } from '@troupe/protocol';
import type { CoreSnapshot, LocalSnapshot } from './global-snapshot.ts';
import { object, onEnded } from './initiator.ts';
import { IN_FLIGHT_MAX, type Recording, SNAPSHOTS_MAX, type SnapshotState, type Step } from './state.ts';

export function onMarker(step: Step, from: NodeId, id: string, initiator: NodeId, sent: number): void {
  const { state, out, rules } = step;
  if (!state.topology.inbound.includes(from)) return out.ignore('a marker along no channel');
  const isFirst = !state.recordings.has(rules.keyOf(id));
  const recording = isFirst ? record(step, id, initiator) : state.recordings.get(rules.keyOf(id));
  const channel = recording?.channels.get(from);
  if (recording === undefined || channel === undefined) return;
  if (channel.expected !== null) return out.ignore('a second marker of one channel');
  if (isFirst && !rules.isFirstChannelClosed()) return;
  // On a FIFO channel, every earlier message has either arrived or been lost with a previous incarnation.
  channel.expected = state.order === 'fifo' ? channel.received : sent;
  finish(step, recording);
}

/**
 * Records this node's state and sends its markers before any further message. Otherwise:
 * 1. n1 records its state, sends 5 coins to n2, and only then sends its marker.
 * 2. n2 receives the coins before the marker and includes them in its state.
 * 3. The coins appear in both recorded states.
 */
export function record(step: Step, id: string, initiator: NodeId): Recording | undefined {
  const { state, out, rules, now } = step;
  const isUnknownInitiator = !state.topology.nodes.includes(initiator);
  // A snapshot that an earlier incarnation of this node started is also over, although its markers may still arrive.
  if (isUnknownInitiator || state.ended.has(id) || (initiator === state.self && !state.takings.has(id))) {
    out.ignore(isUnknownInitiator ? 'a snapshot of a stranger' : 'a snapshot that is over');
    return undefined;
  }
  forgetOld(step);
  const refusal = reasonAgainst(state);
  if (refusal !== undefined) {
    object(step, id, initiator, refusal);
    return undefined;
  }
  const channels = new Map(
    state.topology.inbound
      .filter((from) => from !== state.self || rules.recordsItself())
      .map((from) => [from, { messages: [], received: state.received.get(from) ?? 0, expected: null }]),
  );
  const before = rules.recordsAgain(state) ? undefined : [...state.recordings.values()][0];
  const core = before?.core ?? captureCore(step);
  const until = (now + 2 * state.snapshotTicks) as Ticks;
  const recording: Recording = { id, initiator, until, core, channels, inFlight: 0, isSent: false };
  state.recordings.set(rules.keyOf(id), recording);
  for (const to of state.topology.outbound)
    out.send(to, { kind: 'marker', id, initiator, sent: state.sent.get(to) ?? 0 });
  if (rules.isDoneAtOnce()) finish(step, recording);
  return recording;
}

/** Adds an incoming message of the core to every recording whose channel is still open. */
export function onPayload(step: Step, from: NodeId, message: unknown, recorded: readonly string[]): void {
  const { state, out } = step;
  const received = (state.received.get(from) ?? 0) + 1;
  state.received.set(from, received);
  forgetOld(step);
  for (const recording of [...state.recordings.values()]) {
    const channel = recording.channels.get(from);
    if (channel === undefined || channel.received === channel.expected || recorded.includes(recording.id)) continue;
    channel.received++;
    if (recording.inFlight === IN_FLIGHT_MAX) {
      giveUp(state, recording.id);
      object(step, recording.id, recording.initiator, 'too many messages under way');
      out.ignore('a recording of more messages than a node keeps');
      continue;
    }
    recording.inFlight++;
    channel.messages.push(step.rules.copy(message));
    finish(step, recording);
  }
}

/** Returns the snapshot ids to attach to outgoing messages. FIFO channels need none. */
export function coloursOf({ order, recordings }: SnapshotState): readonly string[] {
  return order === 'fifo' ? NONE : [...recordings.values()].map(({ id }) => id);
}

const NONE: readonly string[] = [];

/** Discards this node's recording of a snapshot. */
export function giveUp(state: SnapshotState, id: string): void {
  for (const [key, recording] of state.recordings) if (recording.id === id) state.recordings.delete(key);
}

/**
 * Expires recordings whose end may never be announced. For example:
 * 1. n1 starts a snapshot and crashes.
 * 2. n1 restarts and announces that.
 * 3. n2 receives the announcement, and only then learns of the snapshot through a marker from n3.
 */
function forgetOld(step: Step): void {
  for (const { id, until } of step.state.recordings.values()) if (until < step.now) onEnded(step, id);
}

/**
 * Sends this node's part once all channels are complete. The recording stays until the end, since messages must list
 * it.
 */
function finish({ state, out }: Step, recording: Recording): void {
  if (recording.isSent) return;
  for (const { received, expected } of recording.channels.values()) if (received !== expected) return;
  recording.isSent = true;
  const channels = [...recording.channels].map(([from, { messages }]) => ({ from, messages }));
  const part: LocalSnapshot = { node: state.self, core: recording.core, channels };
  out.send(recording.initiator, { kind: 'part', id: recording.id, part });
}

function reasonAgainst(state: SnapshotState) {
  if (state.recordings.size >= SNAPSHOTS_MAX) return 'too many snapshots at once';
  return state.isRestarted && state.order === 'any' ? 'messages can’t be counted after a restart' : undefined;
}

/** Returns a deep copy of the core's state and pending effects. */
function captureCore({ state, now, rules }: Step): CoreSnapshot<unknown, unknown> {
  const itself = rules.recordsItself();
  return {
    state: rules.copy(state.core),
    timers: itself
      ? [...state.timers.values()].map(({ timer, at }) => ({ timer, left: Math.max(0, at - now) as typeof at }))
      : [],
    durable: rules.copy(state.durable),
    persists: itself ? rules.copy([...state.persists]) : [],
    failed: [...state.failed],
    held: itself ? rules.copy(assertDefined(state.held, 'held sends')) : [],
  };
}
