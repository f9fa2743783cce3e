/**
 * A simulated process: the membership core, an association with each peer, and a consumer that can stall. The first
 * node runs the view log instead.
 */
import * as cluster from '@troupe/cluster';
import type { Core, Effects, NodeId, Shape, Ticks } from '@troupe/protocol';

/** An association, and the host's state for its current session. */
export interface Link {
  readonly association: cluster.Association;
  /** By lane, data first: the number of writes, the number of complete reads, and the bytes of the incomplete read. */
  written: [number, number];
  read: [number, number];
  partial: [number[], number[]];
  /** The data segments that the consumer has not read. */
  inbox: cluster.Segment[];
}

export interface ProcessState {
  readonly self: NodeId;
  readonly nodes: readonly NodeId[];
  /** Undefined on the node of the log. */
  membership: cluster.Membership | undefined;
  /** By the peer's incarnation. */
  readonly links: Map<string, Link>;
  readonly peers: Set<string>;
  log: cluster.LogEntry;
  isStalled: boolean;
  /** The broker is unreachable, so every message is lost. */
  isCutOff: boolean;
}

export type Process = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] };
  State: ProcessState;
  Durable: cluster.LogEntry;
  Record: cluster.LogEntry;
  Token: number;
  Timer: 'link' | 'heartbeat';
  Message:
    | { readonly kind: 'packet'; readonly from: string; readonly to: string; readonly packet: cluster.Packet }
    | { readonly kind: 'heartbeat'; readonly heartbeat: cluster.Heartbeat }
    | { readonly kind: 'request'; readonly from: string; readonly id: number; readonly proposal?: cluster.LogEntry }
    | { readonly kind: 'result'; readonly to: string; readonly id: number; readonly last: cluster.LogEntry };
  Request:
    | { readonly kind: 'write'; readonly isControl: boolean; readonly padding: number }
    | { readonly kind: 'stall' | 'cut-off'; readonly isOn: boolean }
    | { readonly kind: 'leave' };
  Reply: null;
  Indication:
    | { readonly kind: 'view'; readonly view: cluster.View }
    | { readonly kind: 'down' | 'reassembled' | 'left' }
    | { readonly kind: 'violation'; readonly what: string };
}>;

export const LINK: cluster.AssociationOptions = {
  segmentBytes: 8,
  windowBytes: 32,
  retransmitTicks: 2,
  keepAliveTicks: 3,
  timeoutTicks: 10,
};
const LINK_TICKS = 15 as Ticks;
const HEARTBEAT_TICKS = 30 as Ticks;
const EVICT_HEARTBEATS = 3;
const EMPTY: cluster.LogEntry = { position: 0, view: { number: 0, members: [] } };

type Out = Effects<Process>;

export const process: Core<Process> = {
  name: 'cluster',
  init: ({ self, nodes }, log = EMPTY) => ({
    self,
    nodes,
    membership: undefined,
    links: new Map(),
    peers: new Set(),
    log,
    isStalled: false,
    isCutOff: false,
  }),
  fold: (_, record) => record,
  step(state, event, out) {
    if (event.kind === 'start' && state.self !== state.nodes[0]) {
      const self = { process: state.self, incarnation: `${state.self}@${event.now}`, version: '', nodes: [] };
      state.membership = cluster.createMembership(self, EVICT_HEARTBEATS);
      onTimeout(state, 'heartbeat', out);
      onTimeout(state, 'link', out);
    } else if (state.membership?.phase === 'ended') return;
    else if (event.kind === 'timeout') onTimeout(state, event.timer, out);
    else if (event.kind === 'message' && !state.isCutOff) onMessage(state, event.from, event.message, out);
    else if (event.kind === 'request') onRequest(state, event.request, out);
  },
};

function onTimeout(state: ProcessState, timer: Process['Timer'], out: Out): void {
  out.setTimer(timer, timer === 'link' ? LINK_TICKS : HEARTBEAT_TICKS);
  if (timer === 'heartbeat') return cluster.onTick(state.membership as cluster.Membership, memberEffects(state, out));
  for (const [peer, { association }] of state.links)
    if (association.status !== 'down' || state.peers.has(peer))
      cluster.tick(association, linkEffects(state, peer, out));
}

function onMessage(state: ProcessState, from: NodeId, message: Process['Message'], out: Out): void {
  const { membership, log } = state;
  if (message.kind === 'request') {
    const { proposal, id } = message;
    if (proposal?.position === log.position) state.log = { position: log.position + 1, view: proposal.view };
    // A reader must not see an entry that a crash could still lose.
    out.persist(0, state.log);
    out.send(from, { kind: 'result', to: message.from, id, last: state.log }, 0);
  } else if (membership === undefined) return;
  else if (message.kind === 'heartbeat') cluster.onHeartbeat(membership, message.heartbeat, memberEffects(state, out));
  else if (message.to !== membership.self.incarnation) out.ignore('for an earlier incarnation');
  else if (message.kind === 'result')
    cluster.onLogResult(membership, message.id, message.last, memberEffects(state, out));
  else cluster.receive(linkTo(state, message.from).association, message.packet, linkEffects(state, message.from, out));
}

function onRequest(state: ProcessState, request: Process['Request'], out: Out): void {
  if (request.kind === 'cut-off') state.isCutOff = request.isOn;
  else if (request.kind === 'stall') {
    state.isStalled = request.isOn;
    for (const peer of state.links.keys()) consume(state, peer, out);
  } else if (request.kind === 'write') for (const peer of state.peers) writeNote(state, peer, request, out);
  else if (state.membership !== undefined) cluster.leave(state.membership, memberEffects(state, out));
}

/** Writes the epoch, the write's number in its lane and session, the number of control writes before it, and padding. */
function writeNote(state: ProcessState, peer: string, how: { isControl: boolean; padding: number }, out: Out): void {
  const { association, written } = linkTo(state, peer);
  if (association.status === 'down') return;
  const bytes = new Uint8Array(3 + how.padding).fill(how.padding);
  const controlBefore = written[1];
  bytes.set([association.epoch, ++written[how.isControl ? 1 : 0], controlBefore]);
  cluster.write(association, how.isControl, bytes, 1, linkEffects(state, peer, out));
}

function consume(state: ProcessState, peer: string, out: Out): void {
  const link = linkTo(state, peer);
  for (const segment of state.isStalled ? [] : link.inbox.splice(0)) {
    read(link, segment, out);
    cluster.grant(link.association, segment.bytes.length, linkEffects(state, peer, out));
  }
}

/** Reassembles a write, and checks it against the writes read before it. */
function read(link: Link, { isControl, isLast, bytes }: cluster.Segment, out: Out): void {
  const lane = isControl ? 1 : 0;
  link.partial[lane].push(...bytes);
  if (!isLast) return;
  const [epoch, number, controlBefore = 0, ...padding] = link.partial[lane].splice(0);
  const violation = (what: string): void => out.indicate({ kind: 'violation', what });
  if (padding.length > LINK.segmentBytes) out.indicate({ kind: 'reassembled' });
  if (padding.some((byte) => byte !== padding.length)) violation('a write was reassembled from the wrong fragments');
  else if (epoch !== link.association.peerEpoch % 256) violation('a write of an earlier session was delivered');
  else if (number !== ++link.read[lane]) violation(`write ${number} was delivered in position ${link.read[lane]}`);
  else if (controlBefore > link.read[1]) violation('data overtook control');
}

function linkTo({ links }: ProcessState, peer: string): Link {
  if (!links.has(peer)) links.set(peer, { association: cluster.createAssociation(LINK, 1), ...newSession() });
  return links.get(peer) as Link;
}

const newSession = (): Omit<Link, 'association'> => ({ written: [0, 0], read: [0, 0], partial: [[], []], inbox: [] });

export const nodeOf = (incarnation: string): NodeId => incarnation.slice(0, incarnation.indexOf('@')) as NodeId;

function linkEffects(state: ProcessState, peer: string, out: Out): cluster.AssociationEffects {
  const link = linkTo(state, peer);
  const from = state.membership?.self.incarnation as string;
  const effects: cluster.AssociationEffects = {
    send(packet) {
      if (!state.isCutOff) out.send(nodeOf(peer), { kind: 'packet', from, to: peer, packet });
    },
    deliver(segment) {
      if (segment.isControl) return read(link, segment, out);
      link.inbox.push(segment);
      consume(state, peer, out);
    },
    up: () => cluster.grant(link.association, LINK.windowBytes, effects),
    down() {
      Object.assign(link, newSession());
      out.indicate({ kind: 'down' });
    },
  };
  return effects;
}

function memberEffects(state: ProcessState, out: Out): cluster.MembershipEffects {
  const [log, ...processes] = state.nodes as [NodeId, ...NodeId[]];
  const from = state.membership?.self.incarnation as string;
  return {
    heartbeat(heartbeat, to) {
      for (const node of to === undefined ? processes : [nodeOf(to)])
        if (node !== state.self && !state.isCutOff) out.send(node, { kind: 'heartbeat', heartbeat });
    },
    request(id, proposal) {
      if (!state.isCutOff) out.send(log, { kind: 'request', from, id, ...(proposal && { proposal }) });
    },
    view: (view) => out.indicate({ kind: 'view', view }),
    peerUp: (peer) => void state.peers.add(peer),
    peerDown(peer, reason) {
      state.peers.delete(peer);
      const association = state.links.get(peer)?.association;
      if (association && reason !== 'unresponsive') cluster.end(association, reason, linkEffects(state, peer, out));
    },
    ended: (reason) =>
      out.indicate(reason === 'left' ? { kind: 'left' } : { kind: 'violation', what: 'a process lost its own name' }),
  };
}
