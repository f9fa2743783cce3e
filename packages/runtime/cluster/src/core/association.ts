/**
 * An association: a reliable, ordered channel between two nodes, over a bus that may lose, duplicate and reorder packets.
 *
 * It is a series of sessions. Within a session, segments are delivered exactly once, in order and without gaps
 * (go-back-N). A session that makes no progress ends, and each side that had entered it reports `down`. Each side
 * numbers its sessions with an epoch, so a packet of an earlier session is never accepted in a later one.
 *
 * There are two lanes. The data lane needs credit from the receiver, which bounds the memory of a slow consumer. The
 * control lane needs none. Control may overtake data, but data never overtakes control.
 *
 * Time is a count of `tick` calls, so clocks need not agree, and a node that was paused does not blame its peer.
 */

/** The settings of an association. Both sides should use the same values. */
export interface AssociationOptions {
  /** The largest segment. Longer writes are fragmented. */
  readonly segmentBytes: number;
  /** The number of unacknowledged bytes at which sending stops. */
  readonly windowBytes: number;
  /** The ticks without an acknowledgement before the first probe. The delay doubles up to `keepAliveTicks`. */
  readonly retransmitTicks: number;
  /** The most ticks between two packets. */
  readonly keepAliveTicks: number;
  /** The ticks without progress after which the session ends. */
  readonly timeoutTicks: number;
}

/** A write, or a fragment of one. */
export interface Segment {
  /** Whether it belongs to the control lane. */
  readonly isControl: boolean;
  /** Whether it is the last fragment of its write. */
  readonly isLast: boolean;
  /** The content. */
  readonly bytes: Uint8Array;
}

/** The unit that the bus carries. */
export interface Packet {
  /** The sender's epoch. */
  readonly epoch: number;
  /** The receiver's epoch as far as the sender knows, or 0. */
  readonly peerEpoch: number;
  /** The number of segments that the sender has received in this session. */
  readonly ack: number;
  /** The total number of data bytes that the receiver of this packet may send in this session. */
  readonly credit: number;
  /** The number of `segment`, starting at 1, or 0 if there is none. */
  readonly sequence: number;
  /** The content, unless the packet is a handshake or an acknowledgement. */
  readonly segment: Segment | undefined;
  /** Asks the receiver to return this number, from 1 to 15, in `echo`. */
  readonly probe?: number;
  /** The answer to a probe. Segments that were sent before the probe and are not in `ack` are lost. */
  readonly echo?: number;
}

/** The effects of an association. `deliver`, `up` and `down` may call its functions again. */
export interface AssociationEffects {
  /** Sends a packet to the peer. */
  send(packet: Packet): void;
  /** Passes on the next segment. After consuming a data segment, call `grant` with its length. */
  deliver(segment: Segment): void;
  /** A session has begun. It has no credit until `grant` is called. */
  up(): void;
  /** The session has ended, or the first could not begin. `lost` counts the messages that may not have arrived. */
  down(reason: string, lost: number): void;
}

interface Outgoing extends Segment {
  /** The position among the segments of both lanes. */
  readonly order: number;
  /** The number of messages that are complete with this segment. */
  readonly messages: number;
}

interface Session {
  readonly control: Outgoing[];
  readonly data: Outgoing[];
  written: number;
  /** The bytes in `control` and `data`. */
  controlBytes: number;
  dataBytes: number;
  /** The segments in flight. The first has the number `acked + 1`. */
  readonly unacked: Outgoing[];
  unackedBytes: number;
  acked: number;
  /** The data bytes sent, and the limit that the peer has set for them. */
  sentBytes: number;
  credit: number;
  /** The ticks since the last acknowledgement while segments are in flight, and the value at which to probe. */
  stalledTicks: number;
  retransmitAt: number;
  /** The number of the current probe. Its repetitions have the same. */
  probe: number;
  /** The last segment that was sent before that probe, or 0 if it has not been sent. */
  probed: number;
  received: number;
  receivedBytes: number;
  /** The limit for `receivedBytes`. */
  granted: number;
  /** The bytes received or granted since the last packet to the peer. */
  unreportedBytes: number;
}

/** The state of one side of an association. */
export interface Association {
  /** The settings. */
  readonly options: AssociationOptions;
  /** `connecting` lasts until the first session begins or fails. Writes are queued meanwhile. */
  status: 'connecting' | 'up' | 'down';
  /** The number of the current or next session on this side. */
  epoch: number;
  /** The highest epoch received from the peer, or 0. */
  peerEpoch: number;
  /** The ticks since the last packet of this session from the peer. */
  silentTicks: number;
  /** The ticks since the last packet to the peer. */
  idleTicks: number;
  /** The ticks since this side last granted credit. */
  unusedTicks?: number;
  /** The queues and counters of the current session. */
  session: Session;
}

/** Probes are numbered from 1 to this. A late echo with a reused number only causes a needless retransmission. */
const PROBE_MAX = 15;

/** Creates an association. `epoch` must exceed every epoch that an earlier association of this node had with the peer. */
export function createAssociation(options: AssociationOptions, epoch: number): Association {
  return { options, status: 'connecting', epoch, peerEpoch: 0, silentTicks: 0, idleTicks: 0, session: newSession() };
}

/** Queues bytes that contain `messages` messages, and sends what the window allows. The status must not be `down`. */
export function write(
  state: Association,
  isControl: boolean,
  bytes: Uint8Array,
  messages: number,
  out: AssociationEffects,
): void {
  const { session } = state;
  // The size may shrink at any time, so it is read once.
  const { segmentBytes } = state.options;
  const queue = isControl ? session.control : session.data;
  const isFirst = session.written === 0;
  for (let start = 0; start < bytes.length; start += segmentBytes) {
    const isLast = start + segmentBytes >= bytes.length;
    const part = isLast && start === 0 ? bytes : bytes.subarray(start, start + segmentBytes);
    queue.push({ isControl, isLast, bytes: part, order: ++session.written, messages: isLast ? messages : 0 });
  }
  if (isControl) session.controlBytes += bytes.length;
  else session.dataBytes += bytes.length;
  if (state.status === 'up') transmit(state, out);
  else if (isFirst) send(state, out);
}

/** Allows the peer to send this many more bytes on the data lane. */
export function grant(state: Association, bytes: number, out: AssociationEffects): void {
  state.unusedTicks = 0;
  state.session.granted += bytes;
  state.session.unreportedBytes += bytes;
  reportIfDue(state, out);
}

/** Handles a packet from the peer. */
export function receive(state: Association, packet: Packet, out: AssociationEffects): void {
  if (packet.epoch < state.peerEpoch) return;
  if (packet.epoch > state.peerEpoch && state.status === 'up') end(state, 'it reset the connection', out);
  state.peerEpoch = packet.epoch;
  if (packet.peerEpoch !== state.epoch) return send(state, out);
  state.silentTicks = 0;
  if (state.status !== 'up') {
    state.status = 'up';
    send(state, out);
    out.up();
  }
  const { session } = state;
  session.credit = Math.max(session.credit, packet.credit);
  if (packet.ack > session.acked) onAck(session, packet.ack);
  if (packet.echo === session.probe && session.probed > 0) retransmit(state, out);
  transmit(state, out);
  if (packet.segment !== undefined) onSegment(state, packet.sequence, packet.segment, out);
  if (packet.probe && session === state.session) out.send({ ...packetOf(state), echo: packet.probe });
}

/** Records a sign of life that has arrived outside the association. Segments must still be acknowledged in time. */
export function confirmAlive(state: Association): void {
  if (state.status === 'up') state.silentTicks = 0;
}

/**
 * Advances time. Call it at a fixed interval, without catching up after a pause.
 *
 * @param slowdown lengthens `keepAliveTicks` while the session is unused. The peer then needs other signs of life.
 */
export function tick(state: Association, out: AssociationEffects, slowdown = 1): void {
  const { session, options } = state;
  state.unusedTicks = slowdown > 1 && state.status === 'up' ? (state.unusedTicks ?? 0) + 1 : 0;
  // Keep-alives also repeat a grant that was lost.
  const keepAliveTicks = options.keepAliveTicks * (state.unusedTicks > options.timeoutTicks ? slowdown : 1);
  if (session.unacked.length > 0) session.stalledTicks++;
  if (++state.silentTicks > options.timeoutTicks || session.stalledTicks > options.timeoutTicks)
    return reset(state, 'it did not respond', out);
  if (session.stalledTicks >= options.retransmitTicks + session.retransmitAt) {
    session.retransmitAt += Math.min(session.stalledTicks, options.keepAliveTicks);
    probe(state, out);
  } else if (++state.idleTicks >= keepAliveTicks || session.unreportedBytes > 0 || state.status === 'connecting')
    send(state, out);
}

/** Ends the session, and tries to begin the next. */
export function reset(state: Association, reason: string, out: AssociationEffects): void {
  // A corrupt epoch would otherwise hide the real ones forever.
  state.peerEpoch = 0;
  end(state, reason, out);
  send(state, out);
}

/** Returns whether the peer has acknowledged everything that was written. */
export function isFlushed({ session }: Association): boolean {
  return session.controlBytes + session.dataBytes + session.unackedBytes === 0;
}

/** Ends the session without notifying the peer. Use it if the peer's process has ended. */
export function end(state: Association, reason: string, out: AssociationEffects): void {
  const { status, session } = state;
  state.status = 'down';
  state.epoch++;
  state.silentTicks = 0;
  state.session = newSession();
  const lost = [...session.unacked, ...session.data].reduce((sum, { messages }) => sum + messages, 0);
  if (status !== 'down') out.down(reason, lost);
}

function onAck(session: Session, ack: number): void {
  if (ack > session.acked + session.unacked.length) return;
  for (const { bytes } of session.unacked.splice(0, ack - session.acked)) session.unackedBytes -= bytes.length;
  session.acked = ack;
  session.stalledTicks = 0;
  session.retransmitAt = 0;
  if (session.probed > 0 && ack >= session.probed) endProbe(session);
}

/**
 * Asks whether the segments in flight are lost or only slow. The probe travels behind them, so its echo tells. Sending
 * them again on a timeout would flood a slow link, and pile up in the broker for a paused peer.
 */
function probe(state: Association, out: AssociationEffects): void {
  const { session, options } = state;
  session.probed ||= session.acked + session.unacked.length;
  // After a long stall the first segment goes along, which makes progress even with a peer that does not echo.
  const first = session.stalledTicks >= 2 * options.keepAliveTicks ? session.unacked[0] : undefined;
  out.send({ ...packetOf(state, first && session.acked + 1, first), probe: session.probe });
}

function retransmit(state: Association, out: AssociationEffects): void {
  const { session } = state;
  endProbe(session);
  session.retransmitAt = session.stalledTicks;
  for (const [at, segment] of session.unacked.entries()) send(state, out, session.acked + 1 + at, segment);
}

function endProbe(session: Session): void {
  session.probe = (session.probe % PROBE_MAX) + 1;
  session.probed = 0;
}

function onSegment(state: Association, sequence: number, segment: Segment, out: AssociationEffects): void {
  const { session } = state;
  // A duplicate means that an acknowledgement was lost, so the next tick repeats it.
  if (sequence <= session.received) session.unreportedBytes++;
  if (sequence !== session.received + 1 || (!segment.isControl && session.receivedBytes >= session.granted)) return;
  session.received = sequence;
  session.unreportedBytes += segment.bytes.length;
  if (!segment.isControl) session.receivedBytes += segment.bytes.length;
  out.deliver(segment);
  reportIfDue(state, out);
}

/** Sends queued segments in the order written, except that control passes data that has no credit. */
function transmit(state: Association, out: AssociationEffects): void {
  const { session, options } = state;
  while (session.unackedBytes < options.windowBytes) {
    const control = session.control[0];
    const data = session.sentBytes < session.credit ? session.data[0] : undefined;
    const next = data === undefined || (control !== undefined && control.order < data.order) ? control : data;
    if (next === undefined) return;
    const { length } = next.bytes;
    if (next.isControl) {
      session.control.shift();
      session.controlBytes -= length;
    } else {
      session.data.shift();
      session.dataBytes -= length;
      session.sentBytes += length;
    }
    session.unackedBytes += length;
    send(state, out, session.acked + session.unacked.push(next), next);
  }
}

/** Acknowledgements usually travel with replies, or wait for the next tick. A busy sender needs them sooner. */
function reportIfDue(state: Association, out: AssociationEffects): void {
  if (state.session.unreportedBytes >= state.options.windowBytes / 4) send(state, out);
}

function send(state: Association, out: AssociationEffects, sequence = 0, segment?: Segment): void {
  out.send(packetOf(state, sequence, segment));
}

/** Returns the next packet, and counts it as sent. */
function packetOf(state: Association, sequence = 0, segment?: Segment): Packet {
  const { epoch, peerEpoch, session } = state;
  state.idleTicks = 0;
  session.unreportedBytes = 0;
  return { epoch, peerEpoch, ack: session.received, credit: session.granted, sequence, segment };
}

function newSession(): Session {
  return {
    control: [],
    data: [],
    written: 0,
    controlBytes: 0,
    dataBytes: 0,
    unacked: [],
    unackedBytes: 0,
    acked: 0,
    sentBytes: 0,
    credit: 0,
    stalledTicks: 0,
    retransmitAt: 0,
    probe: 1,
    probed: 0,
    received: 0,
    receivedBytes: 0,
    granted: 0,
    unreportedBytes: 0,
  };
}
