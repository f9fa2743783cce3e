/**
 * Perfect point-to-point link over a fair-loss one: what a correct node sends to a correct node is delivered, once, and
 * nothing else is (PL1–PL3; Cachin, Guerraoui, Rodrigues, §2.4). Order is not promised.
 *
 * Deviations: it retransmits until acknowledged, where the textbook's stubborn link never stops; what it remembers is
 * bounded by `UNACKNOWLEDGED_MAX`; and it outlives crashes in this sense, that a durable incarnation number keeps a restarted
 * node from being taken for its former self. What was unacknowledged at the crash is lost, and what was delivered may
 * come again to a receiver that itself restarted.
 *
 * A timeout sends a probe, and no copies: what is unacknowledged still when that has been echoed is taken for lost. Otherwise: 1. the
 * way is full, and acknowledgements are late; 2. copies make it fuller; 3. they crowd out all else. (As RACK-TLP, RFC 8985.)
 */
import {
  assertOption,
  type Core,
  type Effects,
  type LinkIndication,
  type LinkRequest,
  type MessageEvent,
  type NodeId,
  type Shape,
  type Ticks,
  ticks,
} from '@troupe/protocol';
import { type GroupOptions, isSequence, sortedGroup } from './group.ts';
import { addSequence, createSequenceSet, raiseFloor, type SequenceSet } from './sequence-set.ts';

/** From the oldest unacknowledged message to the newest on the wire. Those behind wait. */
export const WINDOW_MAX = 32_768;
/**
 * The same, with those that wait. Beyond it, sends to that peer are dropped and counted: a peer that has crashed for good
 * looks like a slow one, and must not fill the memory.
 */
export const UNACKNOWLEDGED_MAX = 262_144;
/** Messages sent again to one peer at one echo, the oldest first. */
export const RETRANSMIT_BATCH = 64;

export interface PerfectLinkOptions extends GroupOptions {
  /** How long to wait for an acknowledgement, and between probes; default `RETRANSMIT_TICKS`. */
  readonly retransmitTicks?: Ticks;
}
export const RETRANSMIT_TICKS: Ticks = ticks(10);

export interface PerfectLinkModel {
  /**
   * What the link carries takes a peer that has missed something for crashed. So a peer that is too far behind is sent nothing
   * more, whatever becomes of it. Otherwise: 1. n1, which leads a total order, is cut off; 2. the others go on, and drop what
   * is too much; 3. n1 is heard of again, and leads again, in a round that it can't reach; 4. nobody delivers any more.
   */
  readonly crashStop?: boolean;
}

export type PerfectLinkMessage<M> =
  | {
      readonly kind: 'data';
      readonly incarnation: number;
      readonly sequence: number;
      /** Every sequence number below was acknowledged, or will never come. */
      readonly base: number;
      readonly message: M;
    }
  | { readonly kind: 'acknowledge'; readonly incarnation: number; readonly sequence: number }
  /** Probes have a sequence of their own. An echo says what its probe has said. */
  | { readonly kind: 'probe' | 'echo'; readonly incarnation: number; readonly sequence: number };

interface Peer<M> {
  nextSequence: number;
  /** The oldest that is unacknowledged, or the next. */
  base: number;
  readonly unacknowledged: Map<number, M>;
  /** The sequence of the probe whose echo is waited for, or of the next. */
  probe: number;
  /** Those below had been sent before that probe first was; null until then. */
  probedBelow: number | null;
  /** It was too far behind, in the crash-stop model. */
  givenUp: boolean;
  /** The sender's incarnation that `delivered` is about. */
  incarnation: number;
  delivered: SequenceSet;
}

interface PerfectLinkState<M> {
  readonly incarnation: number;
  readonly retransmitTicks: Ticks;
  readonly crashStop: boolean;
  readonly peers: Map<NodeId, Peer<M>>;
  armed: boolean;
  /** Of the incarnation number. Until it is durable no data leaves; one that was refused is tried again at the next timeout. */
  write: 'under-way' | 'refused' | 'durable';
}

export type PerfectLink<M> = Shape<{
  Options: PerfectLinkOptions;
  Durable: number;
  State: PerfectLinkState<M>;
  Message: PerfectLinkMessage<M>;
  Timer: 'retransmit';
  Token: 'incarnation';
  Record: number;
  Request: LinkRequest<M>;
  Indication: LinkIndication<M>;
}>;

export function perfectLink<M = unknown>({ crashStop = false }: PerfectLinkModel = {}): Core<PerfectLink<M>> {
  return (crashStop ? crashStopCore : core) as Core<PerfectLink<M>>;
}

type Out = Effects<PerfectLink<unknown>>;

const core: Core<PerfectLink<unknown>> = {
  name: 'perfect-link',
  init(options, durable) {
    const { retransmitTicks = RETRANSMIT_TICKS } = options;
    assertOption(
      Number.isSafeInteger(retransmitTicks) && retransmitTicks >= 1,
      'retransmitTicks in whole ticks from 1 up',
      retransmitTicks,
    );
    const peers = new Map<NodeId, Peer<unknown>>();
    for (const id of sortedGroup(options)) peers.set(id, createPeer());
    return {
      incarnation: durable === undefined ? 0 : durable + 1,
      retransmitTicks,
      crashStop: false,
      peers,
      armed: false,
      write: 'under-way',
    };
  },
  fold: (_durable, incarnation) => incarnation,
  step(state, event, out) {
    switch (event.kind) {
      case 'start':
        out.persist('incarnation', state.incarnation);
        break;
      case 'persist-failed':
        state.write = 'refused';
        arm(state, out);
        break;
      case 'persisted':
        state.write = 'durable';
        for (const [to, peer] of state.peers) sendFrom(peer.base, state, to, peer, out);
        break;
      case 'request':
        onSend(state, event.request, out);
        break;
      case 'message':
        onMessage(state, event, out);
        break;
      case 'timeout':
        onRetransmit(state, out);
        break;
    }
  },
};

const crashStopCore: Core<PerfectLink<unknown>> = {
  ...core,
  init: (options, durable) => ({ ...core.init(options, durable), crashStop: true }),
};

function createPeer(): Peer<unknown> {
  return {
    nextSequence: 0,
    base: 0,
    unacknowledged: new Map(),
    probe: 0,
    probedBelow: null,
    givenUp: false,
    incarnation: 0,
    delivered: createSequenceSet(),
  };
}

function onSend(state: PerfectLinkState<unknown>, { to, message }: LinkRequest<unknown>, out: Out): void {
  const peer = state.peers.get(to);
  if (peer === undefined) {
    out.ignore('a send to a node outside the group');
  } else if (peer.givenUp || peer.nextSequence - peer.base >= UNACKNOWLEDGED_MAX) {
    out.ignore('a send to a peer that is too far behind');
    if (state.crashStop) giveUp(peer);
  } else {
    const sequence = peer.nextSequence++;
    peer.unacknowledged.set(sequence, message);
    sendFrom(sequence, state, to, peer, out);
    arm(state, out);
  }
}

/** What was to be sent again goes too: a late heartbeat would make the others trust it for a while. */
function giveUp(peer: Peer<unknown>): void {
  peer.givenUp = true;
  peer.unacknowledged.clear();
  peer.base = peer.nextSequence;
}

function onMessage(state: PerfectLinkState<unknown>, event: MessageEvent<PerfectLinkMessage<unknown>>, out: Out): void {
  const { from, message } = event;
  const peer = state.peers.get(from);
  if (peer === undefined || !isSequence(message?.sequence) || !isSequence(message.incarnation)) {
    out.ignore('a malformed message, or one from outside the group');
    return;
  }
  switch (message.kind) {
    case 'data':
      onData(peer, from, message, out);
      break;
    case 'acknowledge':
      if (message.incarnation === state.incarnation) onAcknowledge(state, from, peer, message.sequence, out);
      else out.ignore('an acknowledgement for an earlier incarnation');
      break;
    case 'probe':
      out.send(from, { kind: 'echo', incarnation: message.incarnation, sequence: message.sequence });
      break;
    case 'echo':
      // A slow way has the same probe several times: the first echo counts.
      if (message.incarnation === state.incarnation && message.sequence === peer.probe)
        sendAgain(state, from, peer, out);
      break;
    default:
      message satisfies never;
      out.ignore('a message of an unknown kind');
  }
}

function onData(
  peer: Peer<unknown>,
  from: NodeId,
  data: PerfectLinkMessage<unknown> & { kind: 'data' },
  out: Out,
): void {
  const { incarnation, sequence, base, message } = data;
  if (!isSequence(base) || base > sequence || incarnation < peer.incarnation) {
    out.ignore('data of an earlier incarnation, or malformed');
    return;
  }
  if (incarnation > peer.incarnation) {
    peer.incarnation = incarnation;
    peer.delivered = createSequenceSet();
  }
  raiseFloor(peer.delivered, base);
  // Duplicates are acknowledged again: the first acknowledgement may have been lost.
  out.send(from, { kind: 'acknowledge', incarnation, sequence });
  if (addSequence(peer.delivered, sequence)) out.indicate({ kind: 'deliver', from, message });
}

function onRetransmit(state: PerfectLinkState<unknown>, out: Out): void {
  state.armed = false;
  if (state.write === 'refused') {
    state.write = 'under-way';
    out.persist('incarnation', state.incarnation);
  }
  for (const [to, peer] of state.peers) {
    if (peer.unacknowledged.size === 0) continue;
    if (state.write === 'durable') {
      peer.probedBelow ??= Math.min(peer.nextSequence, peer.base + WINDOW_MAX);
      out.send(to, { kind: 'probe', incarnation: state.incarnation, sequence: peer.probe });
    }
    arm(state, out);
  }
}

function sendAgain({ incarnation }: PerfectLinkState<unknown>, to: NodeId, peer: Peer<unknown>, out: Out): void {
  const { base, unacknowledged, probedBelow } = peer;
  if (probedBelow === null) return out.ignore('the echo of a probe that was not sent');
  peer.probe++;
  peer.probedBelow = null;
  let budget = RETRANSMIT_BATCH;
  for (const [sequence, message] of unacknowledged) {
    if (budget-- === 0 || sequence >= probedBelow) return;
    out.send(to, { kind: 'data', incarnation, sequence, base, message });
  }
}

/** For the first time: what the window has room for. */
function sendFrom(
  first: number,
  { incarnation, write }: PerfectLinkState<unknown>,
  to: NodeId,
  { base, nextSequence, unacknowledged }: Peer<unknown>,
  out: Out,
): void {
  if (write !== 'durable') return;
  const end = Math.min(nextSequence, base + WINDOW_MAX);
  for (let sequence = first; sequence < end; sequence++)
    out.send(to, { kind: 'data', incarnation, sequence, base, message: unacknowledged.get(sequence) });
}

function onAcknowledge(
  state: PerfectLinkState<unknown>,
  from: NodeId,
  peer: Peer<unknown>,
  sequence: number,
  out: Out,
): void {
  const unsent = peer.base + WINDOW_MAX;
  if (sequence >= unsent) {
    out.ignore('an acknowledgement of what was not sent');
    return;
  }
  peer.unacknowledged.delete(sequence);
  // Counted on, not looked up: a map walks over all that was deleted to come to its first entry.
  while (peer.base < peer.nextSequence && !peer.unacknowledged.has(peer.base)) peer.base++;
  sendFrom(unsent, state, from, peer, out);
}

function arm(state: PerfectLinkState<unknown>, out: Out): void {
  if (state.armed) return;
  state.armed = true;
  out.setTimer('retransmit', state.retransmitTicks);
}
