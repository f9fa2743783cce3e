/**
 * Coordinates all snapshots that a node takes part in.
 *
 * A node learns of a snapshot from its first marker. It records itself after pending microtasks have run, and until
 * then accepts nothing behind the marker. The delay is needed because a reply and a marker may arrive in the same turn.
 * If the node recorded itself before the awaiting handler resumed, the reply would be in neither a channel nor a state.
 *
 * Messages from other nodes are validated on arrival, bounded here, and counted if they are unexpected.
 */

import { opensStream } from '../ask/opens-stream.ts';
import { besideMark } from '../causal/postmark.ts';
import { type Cell, Flag, LATER, MARKS, MARKS_MAX, MARKS_SHIFT } from '../cell/cell.ts';
import type { KernelListener } from '../kernel/extension.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { SnapshotPort } from '../kernel/ports.ts';
import type { Arrivals } from '../nodes/arrivals.ts';
import type { Channel } from '../nodes/control.ts';
import { DATA, FrameType, innerExtra, LANES, type Lane, laneOf, MAIN_NODE, Verdict } from '../nodes/wire.ts';
import { qualifiedName } from './node-numbers.ts';
import { Recording, RecordingTools } from './recording.ts';
import { type AbortReason, channelOf, type Marker, type MessageOf, type SnapshotMessage } from './snapshot-control.ts';
import { snapshotMessages } from './snapshot-messages.ts';
import { SnapshotSender } from './snapshot-sender.ts';
import type { Taking } from './taking.ts';

/** The number of finished snapshot ids that are remembered, so that a late marker does not start one again. */
const ENDED_MAX = 256;

/** A snapshot whose first marker has arrived and whose instant is pending. */
interface Due {
  readonly marker: Marker;
  readonly closed: Set<number>;
}

/** The extension that takes global snapshots. */
export class Snapshots implements SnapshotPort, KernelListener {
  readonly channel: Channel<SnapshotMessage>;
  readonly takings = new Map<string, Taking>();
  /** Functions that end the delays between attempts. */
  readonly pauses = new Set<() => void>();
  isClosed = false;
  private readonly kernel: Kernel;
  /** The original methods of `Arrivals`, which are used directly when no snapshot is in progress. */
  private readonly taker: Arrivals;
  private readonly recordings = new Map<string, Recording>();
  private readonly due = new Map<string, Due>();
  /** @internal The recordings whose marks are still on some actors, including aborted ones. */
  readonly marking = new Set<Recording>();
  private readonly ended = new Set<string>();
  private readonly outbox: SnapshotSender;
  /** The channels that are being recorded or held. */
  private readonly watched = new Set<number>();
  /** The channels from nodes that may finish a restore before this node does. */
  private readonly ahead = new Set<number>();
  /** The actor that `recordBefore` is recording, whose code has not resumed yet. */
  inTime: Cell | undefined = undefined;
  private number = 0;
  /** A pool of tools from finished recordings. */
  private readonly tools: RecordingTools[] = [];
  /** Callbacks that resume held lanes after an instant. */
  private held: (() => void)[] = [];
  /**
   * For marked actors that have received messages since the instant: their mailbox depth at the instant. Absent means
   * 0.
   */
  private readonly waited = new Map<Cell, number>();

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    this.channel = kernel.control.register(snapshotMessages(this));
    this.taker = Object.getPrototypeOf(kernel.arrivals);
    this.outbox = new SnapshotSender(kernel, this);
  }

  /** Returns the number for a snapshot that this node initiates. It never repeats, even after the node restarts. */
  nextNumber(): number {
    const { index, host } = this.kernel;
    return (this.number = Math.max(this.number + 1, index === MAIN_NODE ? 0 : Math.floor(host.clock.now())));
  }

  /**
   * Copies an actor for every snapshot that has marked it, because it is about to change. The actor can then run, or
   * when its copy is complete if its state is large.
   */
  record(cell: Cell): void {
    // Stopped actors and the root are not part of a snapshot.
    if ((cell.flags & Flag.Stopped) === 0 && cell.parent !== undefined)
      for (const recording of this.recordings.values()) if ((cell.marks & recording.bit) !== 0) recording.record(cell);
    cell.flags = (cell.flags & ~(MARKS | LATER)) | this.kernel.marks;
    if (this.waited.size > 0) this.waited.delete(cell);
    cell.wake();
  }

  /** Finishes all incremental copies of an actor. */
  hurry(cell: Cell): void {
    for (const recording of [...this.recordings.values()]) recording.hurry(cell);
  }

  /** Called when one recording has copied an actor. The actor resumes unless another is still copying it. */
  copied(cell: Cell): void {
    for (const recording of this.recordings.values()) if (recording.isCopying(cell)) return;
    cell.flags &= ~Flag.Copying;
    cell.wake();
  }

  /** Records an actor whose handler is about to resume and is already in its async scope. */
  recordBefore(cell: Cell): void {
    this.inTime = cell;
    this.record(cell);
    this.inTime = undefined;
  }

  /**
   * Notes that a message for a marked actor is later than the snapshot, so that the sender need not wait for the actor
   * to be copied.
   *
   * @returns false if the actor must be recorded first, because it has received a message between two snapshots'
   * instants
   */
  comesLater(cell: Cell): boolean {
    const marks = cell.marks << MARKS_MAX;
    const later = cell.flags & LATER;
    if (later !== 0) return later === marks;
    cell.flags |= marks;
    if (cell.depth > 0) this.waited.set(cell, cell.depth);
    return true;
  }

  /** Returns the actor's mailbox depth at the instant of the snapshot with this mark. */
  waitingFor(cell: Cell, bit: number): number {
    return (cell.flags & (bit << MARKS_MAX)) === 0 ? cell.depth : (this.waited.get(cell) ?? 0);
  }

  /** Removes the mark of an aborted snapshot. */
  unmark(cell: Cell, bit: number): void {
    cell.flags = (cell.flags ^ bit) & ~(bit << MARKS_MAX);
    if ((cell.flags & LATER) === 0) this.waited.delete(cell);
  }

  /** Handles a marker, or the initiator's own request to start. */
  onMarker(from: number, lane: Lane, marker: Marker): void {
    const { id } = marker;
    const channel = channelOf(from, lane);
    const recording = this.recordings.get(id);
    if (recording !== undefined) {
      if (!recording.close(channel)) this.reject(from, 'a second marker on one channel');
      return this.watch();
    }
    // The notice of the abort may have been lost with a connection.
    if (marker.isCluster && marker.initiator === this.kernel.index && !this.takings.has(id))
      return this.unknown(from, id);
    if (this.ended.has(id)) return;
    const due = this.due.get(id) ?? this.prepare(marker);
    if (from !== this.kernel.index) due?.closed.add(channel);
    this.watch();
  }

  onPart(from: number, part: MessageOf<'snapshot-part'>): void {
    const taking = this.takings.get(part.id);
    if (taking === undefined) return this.unknown(from, part.id);
    taking.onPart(from, part);
  }

  onDone(from: number, done: MessageOf<'snapshot-done'>): void {
    const taking = this.takings.get(done.id);
    if (taking === undefined) return this.unknown(from, done.id);
    taking.onDone(from, done);
  }

  onRefused(from: number, { id, why, of }: MessageOf<'snapshot-refused'>): void {
    this.takings.get(id)?.abort(why, of, from);
  }

  /** Handles the initiator's notice that a snapshot was aborted or does not exist. */
  onOver(from: number, id: string): void {
    const isTheirs = [this.kernel.nodeName(from), qualifiedName(this.kernel, from)].some((name) =>
      id.startsWith(`${name}/`),
    );
    if (this.markerOf(id)?.initiator === from) this.end(id);
    else if (isTheirs) this.forget(id);
    else return this.reject(from, 'a snapshot abort from a node that did not initiate it');
    this.outbox.forget(id);
  }

  onNodeDown(node: number): void {
    const { nodes } = this.kernel;
    const reason = this.lossOf(node);
    for (const taking of [...this.takings.values()])
      if (!nodes.isRemote(node) || taking.includes(node))
        taking.abort(reason, nodes.reason(node) ?? 'it has ended', node);
    for (const { marker } of [...this.recordings.values(), ...this.due.values()]) {
      if (marker.initiator === node) this.end(marker.id);
      // The initiator may still reach both ends of the lost connection.
      else if (marker.isCluster && marker.nodes.includes(node)) this.abandon(marker, reason, nodes.nameOf(node));
    }
  }

  private lossOf(node: number): AbortReason {
    return this.kernel.nodes.isRemote(node) ? 'a process is unreachable' : 'a node ended';
  }

  /** Recorded refs are packed with the number of nodes, on which all nodes of a snapshot must agree. */
  onNodeAdded(node: number): void {
    this.onNodeUp(node);
  }

  onNodeUp(node: number): void {
    if (this.kernel.nodes.isRemote(node)) return;
    for (const taking of [...this.takings.values()]) taking.abort('a node came up', this.kernel.nodeName(node), node);
    for (const { marker } of [...this.recordings.values(), ...this.due.values()])
      if (marker.isCluster) this.abandon(marker, 'a node came up', this.kernel.nodeName(node));
  }

  /** Aborts all snapshots when the system or this node stops, so that actors need not be copied before they stop. */
  onStopping(): void {
    this.isClosed = true;
    for (const taking of [...this.takings.values()]) taking.abort('the end of the system', '', this.kernel.index);
    for (const { marker } of [...this.recordings.values(), ...this.due.values()])
      this.abandon(marker, 'the end of the system', '');
    for (const end of [...this.pauses]) end();
  }

  /** Whether frames from that node are being held until an instant or a restore. */
  holdsUp(from: number): boolean {
    return this.watched.size > 0 && LANES.some((lane) => this.isHeld(channelOf(from, lane)));
  }

  whenBegun(resume: () => void): void {
    this.held.push(resume);
  }

  /**
   * Holds frames from other workers until this node has resumed from a restore. Otherwise an exit signal from a node
   * that resumed earlier could restart a local actor, and the new incarnation would then be given the old one's timers.
   *
   * The main node needs no hold: it resumes before it hears from any other node, and tells the others to resume before
   * it sends anything else.
   */
  holdOthers(): void {
    const { index, nodes } = this.kernel;
    if (index === MAIN_NODE) return;
    for (const node of nodes.othersUp())
      if (node !== MAIN_NODE) for (const lane of LANES) this.ahead.add(channelOf(node, lane));
    this.watch();
  }

  releaseOthers(): void {
    if (this.ahead.size === 0) return;
    this.ahead.clear();
    this.watch();
    this.release();
  }

  /** Ends this node's part in a snapshot. */
  end(id: string): void {
    this.forget(id);
    const recording = this.recordings.get(id);
    if (recording !== undefined) {
      recording.end();
      this.recordings.delete(id);
      if (!recording.marker.isCluster) this.tools.push(recording.tools);
    }
    if (this.due.delete(id)) this.release();
    this.watch();
  }

  /** Remembers a snapshot as finished, so that late messages for it are ignored. */
  private forget(id: string): void {
    this.ended.delete(id);
    this.ended.add(id);
    if (this.ended.size > ENDED_MAX) this.ended.delete(this.ended.values().next().value as string);
  }

  private markerOf(id: string): Marker | undefined {
    return this.recordings.get(id)?.marker ?? this.due.get(id)?.marker;
  }

  private prepare(marker: Marker): Due | undefined {
    const { kernel } = this;
    const { id, nodes } = marker;
    const refusal = this.refusal(nodes);
    if (refusal !== undefined) {
      this.abandon(marker, ...refusal);
      return undefined;
    }
    const due: Due = { marker, closed: new Set() };
    this.due.set(id, due);
    kernel.host.turns.later(() => {
      if (this.due.get(id) === due) this.begin(due);
    });
    return due;
  }

  private refusal(nodes: readonly number[]): readonly [reason: AbortReason, of: string] | undefined {
    const { kernel } = this;
    if (this.isClosed) return ['the end of the system', ''];
    if (this.marking.size + this.due.size >= MARKS_MAX)
      return ['more snapshots at once than a node takes', `${MARKS_MAX} on ${kernel.name}`];
    const unknown = nodes.find((node) => node !== kernel.index && !kernel.isUp(node));
    if (unknown !== undefined) return [this.lossOf(unknown), kernel.nodeName(unknown)];
    const joined = kernel.nodes.all.findIndex((_, node) => !nodes.includes(node) && !kernel.nodes.isGone(node));
    if (joined >= 0) return ['a node came up', kernel.nodeName(joined)];
    return kernel.recovery.isDone ? undefined : ['a node is starting its actors again', kernel.name];
  }

  private begin({ marker, closed }: Due): void {
    const taken = [...this.marking].reduce((bits, { bit }) => bits | bit, 0);
    let bit = 1 << MARKS_SHIFT;
    while ((taken & bit) !== 0) bit <<= 1;
    const pooled = marker.isCluster ? undefined : this.tools.pop();
    const tools = pooled?.nodes.count === this.kernel.nodes.count ? pooled : new RecordingTools(this.kernel, marker);
    const recording = new Recording(this.kernel, marker, bit, tools);
    this.recordings.set(marker.id, recording);
    this.marking.add(recording);
    this.due.delete(marker.id);
    recording.begin(closed);
    this.watch();
    this.release();
  }

  private release(): void {
    for (const resume of this.held.splice(0)) resume();
  }

  private isHeld(channel: number): boolean {
    if (this.ahead.has(channel)) return true;
    for (const { closed } of this.due.values()) if (closed.has(channel)) return true;
    return false;
  }

  /** Intercepts inbound frames only while some channel is being recorded or held. */
  private watch(): void {
    const { arrivals } = this.kernel;
    const { watched } = this;
    watched.clear();
    for (const channel of this.ahead) watched.add(channel);
    for (const { closed } of this.due.values()) for (const channel of closed) watched.add(channel);
    for (const recording of this.recordings.values()) for (const channel of recording.open) watched.add(channel);
    const { receive, receiveHeld } = this.taker;
    arrivals.receive = watched.size > 0 ? this.receive : receive;
    arrivals.receiveHeld = watched.size > 0 ? this.receiveHeld : receiveHeld;
  }

  private readonly receive: Arrivals['receive'] = (
    from,
    type,
    kind,
    target,
    sender,
    correlation,
    deadline,
    payload,
    extra,
  ) => {
    const channel = channelOf(from, laneOf(type));
    const { arrivals, departures } = this.kernel;
    const take = this.taker.receive;
    if (!this.watched.has(channel))
      return take.call(arrivals, from, type, kind, target, sender, correlation, deadline, payload, extra);
    if (this.isHeld(channel)) return Verdict.Leave;
    const isAnswer = type === FrameType.Reply || type === FrameType.Failure;
    const ask = isAnswer ? departures.pending.get(correlation) : undefined;
    // Do not record an ask whose cancellation overtook it. The cancellation may be in no channel, so a restore would
    // run the ask.
    const isCancelled = type === FrameType.Ask && arrivals.isCancelled(from, correlation);
    const verdict = take.call(arrivals, from, type, kind, target, sender, correlation, deadline, payload, extra);
    if (verdict === Verdict.Leave || isCancelled) return verdict;
    const opens = opensStream(innerExtra(this.kernel.causality === undefined ? extra : besideMark(extra)));
    for (const recording of this.recordings.values())
      if (recording.open.has(channel))
        recording.came(from, type, kind, target, sender, correlation, payload, opens, ask);
    return verdict;
  };

  private readonly receiveHeld: Arrivals['receiveHeld'] = (from, kind, target, sender, payload, hold, extra) => {
    const channel = channelOf(from, DATA);
    if (this.isHeld(channel)) return Verdict.Leave;
    const { arrivals } = this.kernel;
    const verdict = this.taker.receiveHeld.call(arrivals, from, kind, target, sender, payload, hold, extra);
    if (verdict === Verdict.Leave) return verdict;
    for (const recording of this.recordings.values())
      if (recording.open.has(channel))
        recording.came(from, FrameType.Tell, kind, target, sender, 0, payload, false, undefined);
    return verdict;
  };

  /** @internal Sends a message to a snapshot's initiator, which may be this node. */
  sendControl(initiator: number, message: SnapshotMessage): void {
    const { index } = this.kernel;
    if (initiator !== index) this.outbox.sendControl(initiator, message);
    else if (message.op === 'snapshot-part') this.onPart(index, message);
    else if (message.op === 'snapshot-done') this.onDone(index, message);
    else if (message.op === 'snapshot-refused') this.onRefused(index, message);
  }

  /** @internal Abandons a snapshot and reports the reason to its initiator. */
  abandon({ id, initiator }: Marker, reason: AbortReason, of: string): void {
    this.end(id);
    this.outbox.forget(id);
    this.sendControl(initiator, { op: 'snapshot-refused', id, why: reason, of: of.slice(0, 1_000) });
  }

  /** Handles data for a snapshot that is not in progress, and tells the sender to stop recording. */
  private unknown(from: number, id: string): void {
    if (!this.ended.has(id)) this.reject(from, 'a part of an unknown snapshot');
    if (from !== this.kernel.index && this.kernel.isUp(from)) this.channel.send(from, { op: 'snapshot-over', id });
  }

  private reject(from: number, why: string): void {
    this.kernel.refusals.add('a control message', { from: this.kernel.nodeName(from), why });
  }
}
