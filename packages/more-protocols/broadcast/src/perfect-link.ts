/**
 * A perfect point-to-point link built on a fair-loss link.
 *
 * A timeout sends a probe instead of retransmitting, as in RACK-TLP (RFC 8985). Messages sent before the probe count as
 * lost only if they are still unacknowledged when its echo arrives. Retransmitting on every timeout would add load to a
 * congested path and crowd out other traffic.
 */
import {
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
import { type GroupOptions, isSequence, mustBePositive, sortedGroup } from './group.ts';
import { addSequence, createSequenceSet, raiseFloor, type SequenceSet } from './sequence-set.ts';

/** The size of a perfect link's send window per peer. Messages beyond the window are queued. */
export const WINDOW_MAX = 32_768;
/**
 * The maximum backlog per peer, counted from the oldest unacknowledged message. Further sends to that peer are dropped
 * and counted. This bounds memory, since a crashed peer is indistinguishable from a slow one.
 */
export const UNACKNOWLEDGED_MAX = 262_144;
/** The maximum number of messages retransmitted to a peer per probe echo, oldest first. */
export const RETRANSMIT_BATCH = 64;

/** The per-node options of the `perfectLink` core. */
export interface PerfectLinkOptions extends GroupOptions {
  /**
   * How long to wait for an acknowledgement before probing, and the interval between probes.
   *
   * @default RETRANSMIT_TICKS
   */
  readonly retransmitTicks?: Ticks;
}
/** The default value of `retransmitTicks`. */
const RETRANSMIT_TICKS: Ticks = ticks(10);

/** The failure model that `perfectLink` assumes. */
export interface PerfectLinkModel {
  /**
   * Whether to stop sending to a peer permanently once a message to it has been dropped at `UNACKNOWLEDGED_MAX`. Set it
   * if the protocol above cannot recover from a missed message. Otherwise:
   * 1. n1, the leader of a total-order broadcast, is partitioned.
   * 2. The other nodes continue, and drop messages to n1.
   * 3. n1 reconnects and becomes the leader again, but can never reach the current round.
   * 4. No node delivers anything more.
   *
   * @default false
   */
  readonly crashStop?: boolean;
}

/** A message between the two ends of a perfect link. */
export type PerfectLinkMessage<M> =
  | {
      readonly kind: 'data';
      readonly incarnation: number;
      readonly sequence: number;
      /** Every lower sequence number has been acknowledged or will never be sent. */
      readonly base: number;
      readonly message: M;
    }
  | { readonly kind: 'acknowledge'; readonly incarnation: number; readonly sequence: number }
  /** Probes have their own sequence numbers. An echo repeats the fields of its probe. */
  | { readonly kind: 'probe' | 'echo'; readonly incarnation: number; readonly sequence: number };

interface Peer<M> {
  nextSequence: number;
  /** The oldest unacknowledged sequence number, or `nextSequence` if there is none. */
  base: number;
  readonly unacknowledged: Map<number, M>;
  /** The sequence number of the outstanding probe, or of the next one. */
  probe: number;
  /** Messages below this number were sent before the outstanding probe. It is `null` if no probe is outstanding. */
  probedBelow: number | null;
  /** Whether the link has stopped sending to this peer. See `PerfectLinkModel.crashStop`. */
  givenUp: boolean;
  /** The peer's incarnation that `delivered` refers to. */
  incarnation: number;
  delivered: SequenceSet;
}

/** @internal */
interface PerfectLinkState<M> {
  readonly incarnation: number;
  readonly retransmitTicks: Ticks;
  readonly crashStop: boolean;
  readonly peers: Map<NodeId, Peer<M>>;
  armed: boolean;
  /**
   * The status of persisting the incarnation number. No data is sent until it is durable. A timeout retries a failure.
   */
  write: 'under-way' | 'refused' | 'durable';
}

/** The shape of the `perfectLink` core. */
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

/**
 * Creates a reliable link for a network that loses, duplicates and reorders messages. A message between correct nodes
 * is delivered exactly once, in no particular order. Use it with `linked(core, perfectLink())`.
 *
 * Unlike the textbook's stubborn link, it stops retransmitting once a message is acknowledged, and buffers at most
 * `UNACKNOWLEDGED_MAX` messages per peer. A durable incarnation number lets a node communicate again after a restart. A
 * crash loses the node's unacknowledged messages, and a restarted receiver may deliver a message again.
 *
 * @paper Cachin, Guerraoui, Rodrigues, §2.4 (PL1–PL3)
 */
export function perfectLink<M = unknown>({ crashStop = false }: PerfectLinkModel = {}): Core<PerfectLink<M>> {
  return (crashStop ? crashStopCore : core) as Core<PerfectLink<M>>;
}

type Out = Effects<PerfectLink<unknown>>;

const core: Core<PerfectLink<unknown>> = {
  name: 'perfect-link',
  init(options, durable) {
    const { retransmitTicks = RETRANSMIT_TICKS } = options;
    mustBePositive('retransmitTicks', retransmitTicks);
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

/** Also drops pending retransmissions, because a late heartbeat would briefly make the peer trust this node again. */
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
      // On a slow path, the same probe is sent several times. Only its first echo counts.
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

/** Sends messages for the first time, from `first` to the end of the window. */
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
  // Count upwards instead of reading the Map's first key, which would scan past all deleted entries.
  while (peer.base < peer.nextSequence && !peer.unacknowledged.has(peer.base)) peer.base++;
  sendFrom(unsent, state, from, peer, out);
}

function arm(state: PerfectLinkState<unknown>, out: Out): void {
  if (state.armed) return;
  state.armed = true;
  out.setTimer('retransmit', state.retransmitTicks);
}
