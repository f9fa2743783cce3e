/**
 * One node's part of one snapshot: its actors as of one instant, and the messages that then arrive on each channel
 * before that channel's marker.
 *
 * At the instant, all actors are only marked. Each is copied just before it changes, or else by an incremental sweep. A
 * large state is copied in steps while other actors run, so an actor waits only for its own copy.
 *
 * A handler that is suspended on an ask or a sleep is copied before the runtime resumes it. Other suspended actors are
 * copied at the instant itself (see `resumptions.ts`).
 *
 * @paper Chandy, Lamport: Distributed snapshots (TOCS 1985) §3.2
 */

import { isTroupeError } from '@troupe/protocol';
import { Causality } from '../causal/causality.ts';
import { ASK, type Cell, Flag } from '../cell/cell.ts';
import type { ActorType } from '../definition/actor-type.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { OfferMessage } from '../naming/offer-messages.ts';
import { RouteeIdentities } from '../naming/routee-identities.ts';
import type { ControlMessage } from '../nodes/control-messages.ts';
import { DATA, FrameType, isCount, isId, LANES, laneOf, NO_ACTOR } from '../nodes/wire.ts';
import type { ActorRef } from '../send/ref.ts';
import { type NodeOrder, nodeOrderOf } from './actor-details.ts';
import { type FlightRecord, recordOf, whySuspended } from './actor-record.ts';
import { actorsOf } from './actors-of.ts';
import { AskNumbers } from './ask-numbers.ts';
import { runnerOf, withoutPrivateKeys, withoutSuppliedKeys } from './core-record.ts';
import { NodeNumbers } from './node-numbers.ts';
import { RecordWriter, type Steps, sentPiece } from './record-writer.ts';
import { RecordedRefs } from './recorded-refs.ts';
import { Resumptions, waitsForRuntime } from './resumptions.ts';
import { type AbortReason, channelOf, type Marker, type SnapshotMessage } from './snapshot-control.ts';
import { Snapshots } from './snapshots.ts';
import { heartbeat } from './unwatched.ts';

/** The limits of one slice of the sweep, in actors and in milliseconds. */
const SLICE_ACTORS = 256;
const SLICE_MS = 0.5;
/** The bytes written between two clock reads: over a dozen typical actors, or one large one. */
const BYTES_PER_CLOCK_READ = 2_048;
/** The milliseconds per slice for copying large states. It equals the dispatcher's slice. */
const COPY_MS = 1.5;

/** The number of actors unmarked per slice after a snapshot is aborted. */
const SLICE_UNMARKED = 4_096;

/** The control messages that affect actors, and so are recorded when in flight. */
const KEPT: ReadonlySet<string> = new Set<
  (ControlMessage | OfferMessage)['op'] | 'publish' | 'cluster-publish' | 'stream-item'
>([
  'spawn',
  'stop',
  'child-ended',
  'child-discard',
  'link',
  'unlink',
  'exit',
  'monitor',
  'demonitor',
  'down',
  'offer',
  'withdraw',
  'publish',
  'cluster-publish',
  'stream-item',
]);

/** Encoders and tables that successive recordings reuse. */
export class RecordingTools {
  readonly nodes: NodeNumbers;
  readonly refs: RecordedRefs;
  readonly out: RecordWriter;
  readonly asks: AskNumbers;
  /** How many instances of registered classes have been encoded. Each can take long, however few bytes it has. */
  instances = 0;

  constructor(kernel: Kernel, marker: Marker) {
    this.nodes = new NodeNumbers(kernel, marker);
    this.asks = new AskNumbers(kernel, this.nodes);
    this.refs = new RecordedRefs(kernel, this.nodes);
    this.out = new RecordWriter(kernel.host.inspector, this.refs, () => {
      this.instances++;
      // Each call of a class's `encode` gets the whole `hangTimeout`.
      heartbeat(kernel);
    });
  }
}

/** An incremental copy. The actor does not run until it is complete. */
interface Copy {
  readonly cell: Cell;
  readonly steps: Steps;
}

export class Recording {
  private readonly snapshots: Snapshots;
  readonly id: string;
  /** This recording's mark bit in the flags of cells. */
  readonly bit: number;
  readonly tools: RecordingTools;
  isOver = false;
  private readonly kernel: Kernel;
  readonly marker: Marker;
  /** The suspended actors that were not copied at the instant. */
  private suspended: Cell[] = [];
  /** Iterates over the actors that may still be marked. Undefined when it is exhausted. */
  private marked: Iterator<Cell, undefined> | undefined = undefined;
  private readonly copies: Copy[] = [];
  /** Watches the actors in `suspended` until all are copied. */
  private resumptions: Resumptions | undefined = undefined;
  /** The channels whose markers have not arrived. */
  readonly open = new Set<number>();
  private stamp: unknown = undefined;
  private order: NodeOrder | undefined = undefined;
  /** All timers are measured from this time, so that they keep their order. */
  private instant: Milliseconds = 0;
  private pieces = 0;
  private hasVersions = false;
  private hasSuspended = false;

  constructor(kernel: Kernel, marker: Marker, bit: number, tools: RecordingTools) {
    this.kernel = kernel;
    this.snapshots = kernel.use(Snapshots);
    this.marker = marker;
    this.id = marker.id;
    this.bit = bit;
    this.tools = tools;
    tools.refs.reset();
    tools.out.begin((piece) => {
      const definitions = tools.refs.takeFresh();
      this.pieces++;
      if (!this.isOver) this.send({ op: 'snapshot-part', id: this.id, definitions, piece: sentPiece(piece) });
    });
  }

  /**
   * Takes the instant synchronously, and sends the markers before any other message. A message that overtook the marker
   * would be in both the sender's and the receiver's recorded state.
   *
   * @param closed the channels whose markers have already arrived, which are empty in the snapshot
   */
  begin(closed: ReadonlySet<number>): void {
    const { kernel, bit, marker } = this;
    const awaits = kernel.suspended.first;
    if (marker.onlyIdle && awaits !== undefined) return this.abort('an actor is suspended', awaits.cell.toString());
    // Asks that were set aside get new correlation ids, which the records of their callers must have.
    for (const node of marker.nodes) kernel.host.transport.backlogOf?.(node)?.requeueAll();
    this.instant = kernel.timers.now();
    this.order = nodeOrderOf(kernel, this.tools.nodes);
    kernel.marks ^= bit;
    this.marked = actorsOf(kernel);
    for (let each = kernel.suspended.first; each !== undefined; each = each.next) {
      const { cell } = each;
      if (!marker.atOnce && waitsForRuntime(cell)) this.suspended.push(cell);
      else this.record(cell);
      // The copy failed and the recording was aborted, so the other actors may already be unmarked.
      if (this.isOver) return;
    }
    if (this.suspended.length > 0) this.resumptions = new Resumptions(kernel, bit, (cell) => this.early(cell));
    for (const node of marker.nodes) {
      if (node === kernel.index || this.isOver) continue;
      for (const lane of LANES) {
        const channel = channelOf(node, lane);
        if (!closed.has(channel)) this.open.add(channel);
      }
      try {
        this.snapshots.channel.send(node, marker);
        this.snapshots.channel.sendInOrder(node, marker);
      } catch (error) {
        this.abort('timed out', `${kernel.nodeName(node)} is not reading its messages: ${String(error)}`);
      }
    }
    // Read the stamp after sending the markers, because other nodes merge their timestamps before taking their own
    // instants.
    if (!marker.isCluster) this.stamp = Causality.of(kernel)?.clock.stamp;
    this.sweep();
  }

  /** Closes a channel whose marker has arrived. @returns whether it was open */
  close(channel: number): boolean {
    if (!this.open.delete(channel)) return false;
    this.finish();
    return true;
  }

  /** Copies a marked actor. */
  record(cell: Cell): void {
    cell.flags ^= this.bit;
    if (this.isOver) return;
    const { tools, kernel, bit } = this;
    if (this.marker.onlyIdle && whySuspended(cell) !== undefined)
      return this.abort('an actor is suspended', cell.toString());
    if (this.resumptions?.running === cell && this.snapshots.inTime !== cell) return this.early(cell);
    try {
      const definition = tools.refs.numberOf(cell.type.interface);
      const waiting = this.snapshots.waitingFor(cell, bit);
      const record = this.shown(recordOf(cell, definition, waiting, tools.asks, this.instant), cell.type);
      this.hasVersions ||= record.version !== undefined;
      this.hasSuspended ||= record.suspended !== undefined;
      const steps = tools.out.writeInSteps(record, kernel.host.buggify?.('an actor copied step by step'));
      // The write may have flushed a piece that exceeded the size limit and aborted the snapshot. Nothing would finish
      // the copy.
      if (this.isOver) return;
      if (steps !== undefined) {
        cell.flags |= Flag.Copying;
        this.copies.push({ cell, steps });
        // Finish now if the state could change meanwhile: a suspended handler may resume, and a core does work outside
        // its handlers.
        if (record.core !== undefined || whySuspended(cell) !== undefined) this.hurry(cell);
      }
    } catch (error) {
      return this.refused(cell.toString(), error);
    }
    this.mustFit();
  }

  private shown<T extends object>(record: T, type?: ActorType): T {
    return this.marker.isCluster ? withoutPrivateKeys(record) : withoutSuppliedKeys(record, runnerOf(type));
  }

  isCopying(cell: Cell): boolean {
    return this.copies.some((copy) => copy.cell === cell);
  }

  /** Finishes an actor's incremental copy, if it has one. */
  hurry(cell: Cell): void {
    const copy = this.copies.find((copy) => copy.cell === cell);
    while (copy !== undefined && this.copies.includes(copy)) this.copyOn(copy);
  }

  /** Performs one step of an incremental copy. */
  private copyOn(copy: Copy): void {
    const { cell, steps } = copy;
    try {
      if (steps.next().done !== true) return this.mustFit();
    } catch (error) {
      return this.refused(cell.toString(), error);
    }
    // The last piece may have exceeded the size limit.
    if (this.isOver) return;
    this.copies.splice(this.copies.indexOf(copy), 1);
    this.snapshots.copied(cell);
  }

  /** Records a frame that was accepted on an open channel. For a reply, `ask` is the ask that it answers. */
  came(
    from: number,
    type: number,
    kind: number,
    target: number,
    sender: number,
    correlation: number,
    payload: unknown,
    opens: boolean,
    ask: { readonly caller: Cell | undefined; readonly target: ActorRef; readonly kindName: string } | undefined,
  ): void {
    if (this.isOver) return;
    const { refs, index } = this.kernel;
    const { asks, nodes } = this.tools;
    const lane = laneOf(type);
    const channel = channelOf(nodes.of(from) as number, lane);
    let message: FlightRecord;
    // A tell without a target is a control message on the data lane.
    if (lane === DATA && target !== NO_ACTOR) {
      if (!isId(target)) return;
      const to = refs.stranger(this.kernel.index, target);
      const wants =
        type === FrameType.Tell ? 'nothing' : opens || to.cell?.type.streams[kind] ? 'a stream' : 'an answer';
      const by = isId(sender) ? refs.passing(from, sender) : undefined;
      const name = to.interface.kinds[kind & ~ASK] ?? `kind ${kind & ~ASK} of ${this.kernel.name}`;
      message = { channel, type: 'message', to, kind: name, payload, sender: by, wants };
      if (wants === 'an answer') message = { ...message, ask: asks.between(from, correlation) };
    } else if (lane !== DATA && type !== FrameType.Control) {
      if (ask === undefined) return;
      const { caller, target: asked, kindName } = ask;
      const answer = type === FrameType.Reply ? 'answer' : 'failure';
      const number = asks.between(index, correlation);
      message = { channel, type: answer, from: asked, to: caller?.ref, kind: kindName, value: payload, ask: number };
    } else {
      const control = this.controlRecord(from, channel, payload);
      if (control === undefined) return;
      message = control;
    }
    try {
      this.tools.out.write(message);
    } catch (error) {
      return this.refused('a message', error);
    }
    this.mustFit();
  }

  private controlRecord(from: number, channel: number, payload: unknown): FlightRecord | undefined {
    const { op, correlation } = (payload ?? {}) as { readonly op?: unknown; readonly correlation?: unknown };
    if (op === 'ask-cancel' && isCount(correlation))
      return { channel, type: 'cancellation', ask: this.tools.asks.between(from, correlation) };
    if (typeof op !== 'string' || !KEPT.has(op)) return undefined;
    return { channel, type: 'control', op, message: this.shown(payload as object) };
  }

  /** Releases the recording after it has completed or been aborted. */
  end(): void {
    this.isOver = true;
    this.stopWatching();
    for (const { cell } of this.copies.splice(0)) this.snapshots.copied(cell);
    this.open.clear();
    this.tools.asks.reset();
    this.unmark();
  }

  /** Returns the next actor that may still be marked. */
  private next(): Cell | undefined {
    const cell = this.suspended.pop() ?? this.marked?.next().value;
    if (cell === undefined) this.marked = undefined;
    return cell;
  }

  private unmark(): void {
    const { kernel, bit } = this;
    // At shutdown, unmark all actors immediately so that they can stop.
    const most = this.snapshots.isClosed ? Number.POSITIVE_INFINITY : SLICE_UNMARKED;
    for (let visited = 0; visited < most; visited++) {
      const cell = this.next();
      if (cell === undefined) return void this.snapshots.marking.delete(this);
      if ((cell.marks & bit) !== 0) this.snapshots.unmark(cell, bit);
    }
    kernel.host.turns.later(() => this.unmark());
  }

  private stopWatching(): void {
    this.resumptions?.end();
    this.resumptions = undefined;
  }

  /**
   * Aborts because a handler resumed before its actor was copied. The host's hook may call this again while the
   * recording ends.
   */
  private early(cell: Cell): void {
    if (!this.isOver) this.abort('an actor went on before it was copied', cell.toString());
  }

  /**
   * Copies one slice of actors. It is a method rather than a closure, so that its optimized code outlives this
   * recording.
   */
  private sweep(): void {
    const { kernel, bit, tools } = this;
    if (this.isOver) return;
    const until = kernel.host.clock.now() + SLICE_MS;
    let writtenAtClockRead = tools.out.written;
    const most = kernel.host.buggify?.('one actor a slice of a snapshot') ? 1 : SLICE_ACTORS;
    // Stop at the first incremental copy, so that the sweep pauses only one actor at a time.
    for (let swept = 0; swept < most && this.copies.length === 0 && !this.isOver; swept++) {
      const cell = this.next();
      if (cell === undefined) break;
      if ((cell.marks & bit) === 0) continue;
      const { instances } = tools;
      this.snapshots.record(cell);
      if (tools.out.written - writtenAtClockRead < BYTES_PER_CLOCK_READ && tools.instances === instances) continue;
      writtenAtClockRead = tools.out.written;
      if (kernel.host.clock.now() > until) break;
    }
    if (this.suspended.length === 0) this.stopWatching();
    this.copyInTurn();
    if (this.isOver) return;
    if (this.marked !== undefined || this.copies.length > 0) kernel.host.turns.later(() => this.sweep());
    else this.finish();
  }

  /** Advances the incremental copies in order. One that uses up the slice moves to the back of the queue. */
  private copyInTurn(): void {
    const { clock, buggify } = this.kernel.host;
    const until = clock.now() + COPY_MS;
    while (this.copies[0] !== undefined) {
      const [copy] = this.copies;
      this.copyOn(copy);
      if (clock.now() < until && buggify?.call(this.kernel.host, 'one step a slice of a snapshot') !== true) continue;
      if (this.copies[0] === copy) this.copies.push(...this.copies.splice(0, 1));
      return;
    }
  }

  private finish(): void {
    if (this.isOver || this.marked !== undefined || this.copies.length > 0 || this.open.size > 0) return;
    this.tools.out.flush();
    // Sending the last piece may have aborted the snapshot.
    if (this.isOver) return;
    const { lifecycle, root } = this.kernel;
    this.send({
      op: 'snapshot-done',
      id: this.id,
      pieces: this.pieces,
      lastId: lifecycle.lastSerial,
      root: root.cell?.ref.id ?? 0,
      stamp: this.stamp,
      order: this.order,
      hasVersions: this.hasVersions,
      hasSuspended: this.hasSuspended,
      prefixes: this.kernel.use(RouteeIdentities).prefixesOf(this.kernel.index),
    });
    this.snapshots.end(this.id);
  }

  private send(message: SnapshotMessage): void {
    this.snapshots.sendControl(this.marker.initiator, message);
  }

  private abort(reason: AbortReason, of: string): void {
    this.snapshots.abandon(this.marker, reason, of);
  }

  private refused(what: string, error: unknown): void {
    const why = isTroupeError(error) ? error.message : String(error);
    this.abort('a value that can’t be copied', `${what}: ${why}`);
  }

  private mustFit(): void {
    if (this.tools.out.written > this.marker.bytesMax)
      this.abort('more bytes than allowed', `${this.marker.bytesMax} on ${this.kernel.name}`);
  }
}
