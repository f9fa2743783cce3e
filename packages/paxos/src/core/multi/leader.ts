/** The leader runs phase 2 for each slot, and serves linearizable reads. */
import type { NodeId, RequestId, Ticks } from '@troupe/protocol';
import { becomeFollower, setLeader, vote } from './follower.ts';
import { applyNext } from './learner.ts';
import type { Decree, Entry } from './log.ts';
import type { MessageOf, PaxosRequest } from './messages.ts';
import type { Leading, Peer, Preparing, Proposal, Step } from './state.ts';

const READS_MAX = 4_096;
/** A node that lags by more election timeouts than this gets only heartbeats, which bounds its queue of messages. */
const LAG_TIMEOUTS_MAX = 8;
const NO_OP: Decree = { time: 0 as Ticks, commands: [], bytes: 0 };

export function becomeLeader(step: Step, { ballot, votes }: Preparing): void {
  const { state, out, rules } = step;
  const { log, now, settings } = state;
  let recovered = log.chosen;
  let time: number = state.time;
  for (const { slot, decree } of votes.values()) {
    recovered = Math.max(recovered, slot);
    time = Math.max(time, decree.time);
  }
  const peers = new Map<NodeId, Peer>();
  for (const node of settings.nodes)
    if (node !== settings.self) peers.set(node, { round: 0, sentAt: now, ackedAt: now });
  const role: Leading = {
    kind: 'leading',
    ballot,
    proposals: new Map(),
    proposedBytes: 0,
    nextSlot: log.chosen + 1,
    recovered,
    clockOffset: time - now,
    round: 0,
    peers,
    reads: [],
  };
  state.role = role;
  state.receiving = null;
  out.cancelTimer('election');
  setLeader(step, settings.self);
  sendHeartbeats(step, role);
  out.setTimer('heartbeat', settings.heartbeatTicks);
  while (role.nextSlot <= recovered) {
    const decree = votes.get(role.nextSlot)?.decree;
    // Nothing was chosen in a slot without votes, and later slots cannot be applied until it is filled.
    if (decree !== undefined || rules.fillsGaps()) propose(step, role, decree ?? NO_OP, null);
    else role.nextSlot++;
  }
}

export function onPropose(
  step: Step,
  role: Leading,
  id: RequestId | null,
  { commands }: Extract<PaxosRequest, { kind: 'propose' }>,
): void {
  const { state, out } = step;
  const { self, commandBytesMax, windowSlots, windowBytes } = state.settings;
  let bytes = 0;
  for (const command of commands) bytes += command.bytes;
  if (commands.some((command) => command.bytes > commandBytesMax))
    return out.reply(id, { kind: 'rejected', reason: 'command-too-large', leader: self });
  if (role.proposals.size >= windowSlots || role.proposedBytes >= windowBytes)
    return out.reply(id, { kind: 'rejected', reason: 'too-many-outstanding', leader: self });
  const time = (state.now + role.clockOffset) as Ticks;
  propose(step, role, { time, commands: commands.map(({ data }) => data), bytes }, id);
}

function propose(step: Step, role: Leading, decree: Decree, request: RequestId | null): void {
  const entry: Entry = { slot: role.nextSlot++, ballot: role.ballot, decree };
  const proposal: Proposal = { entry, voters: [], request, sentAt: step.state.now };
  role.proposals.set(entry.slot, proposal);
  role.proposedBytes += decree.bytes;
  // The leader applies the entry from its log even if its own disk is too slow to vote.
  step.state.log.entries.set(entry.slot, entry);
  sendAccepts(step, role, proposal);
}

function sendAccepts(step: Step, role: Leading, { entry, voters }: Proposal): void {
  const { state, out } = step;
  const { self, configuration, electionTimeoutTicks } = state.settings;
  const message = { kind: 'accept', configuration, entry, chosen: state.log.chosen } as const;
  for (const [node, { sentAt }] of role.peers)
    if (!voters.includes(node) && state.now - sentAt <= LAG_TIMEOUTS_MAX * electionTimeoutTicks)
      out.send(node, message);
  if (!voters.includes(self)) vote(step, self, entry);
}

export function onAccepted(step: Step, role: Leading, from: NodeId, { slot }: MessageOf<'accepted'>): void {
  const { state } = step;
  const { log, settings } = state;
  const voters = role.proposals.get(slot)?.voters;
  if (voters === undefined || voters.includes(from) || !settings.acceptors.includes(from)) return;
  voters.push(from);
  for (;;) {
    const next = role.proposals.get(log.chosen + 1);
    if (next === undefined || next.voters.length < settings.phase2Quorum) break;
    role.proposals.delete(next.entry.slot);
    role.proposedBytes -= next.entry.decree.bytes;
    state.watermark = { ballot: role.ballot, slot: next.entry.slot };
    applyNext(step, next.request);
  }
  answerReads(step, role);
}

export function onHeartbeatTimeout(step: Step, role: Leading): void {
  const { state, out } = step;
  const { now, settings } = state;
  const { electionTimeoutTicks, phase2Quorum, chunkBytes } = settings;
  // A leader without a quorum steps down. Otherwise the acceptors that it still reaches would support no successor.
  if (countAcceptors(step, role, ({ ackedAt }) => now - ackedAt <= 2 * electionTimeoutTicks) < phase2Quorum)
    return becomeFollower(step, null);
  sendHeartbeats(step, role);
  out.setTimer('heartbeat', settings.heartbeatTicks);
  let bytes = 0;
  for (const proposal of role.proposals.values()) {
    if (proposal.voters.length >= phase2Quorum || 2 * (now - proposal.sentAt) < electionTimeoutTicks) continue;
    proposal.sentAt = now;
    sendAccepts(step, role, proposal);
    bytes += proposal.entry.decree.bytes;
    if (bytes >= chunkBytes + settings.commandBytesMax) return;
  }
}

function sendHeartbeats({ state, out }: Step, role: Leading): void {
  const { settings, log, now: sentAt } = state;
  const { ballot } = role;
  const round = ++role.round;
  for (const node of role.peers.keys())
    out.send(node, {
      kind: 'heartbeat',
      configuration: settings.configuration,
      ballot,
      chosen: log.chosen,
      round,
      sentAt,
    });
}

export function onHeartbeatAck(step: Step, role: Leading, from: NodeId, message: MessageOf<'heartbeat-ack'>): void {
  const peer = role.peers.get(from);
  if (peer === undefined || message.round <= peer.round) return;
  peer.round = message.round;
  peer.sentAt = message.sentAt;
  peer.ackedAt = step.state.now;
  answerReads(step, role);
}

/**
 * A read waits for a heartbeat round that starts after it. A phase 2 quorum of acknowledgements proves that no later
 * leader had completed phase 1 by then, so every acknowledged write is in this leader's log.
 */
export function onRead(step: Step, role: Leading, id: RequestId, queries: readonly unknown[]): void {
  const { state, out } = step;
  if (role.reads.length >= READS_MAX)
    return out.reply(id, { kind: 'rejected', reason: 'too-many-outstanding', leader: state.settings.self });
  role.reads.push({ id, queries, round: role.round + 1 });
  answerReads(step, role);
}

function answerReads(step: Step, role: Leading): void {
  const { state, out, rules } = step;
  for (let read = role.reads[0]; read !== undefined; read = role.reads[0]) {
    const { id, queries, round } = read;
    if (round > role.round) sendHeartbeats(step, role);
    const confirmations = countAcceptors(step, role, (peer) => peer.round >= round);
    if (!rules.mayRead(confirmations, state.settings.phase2Quorum, state.log.chosen, role.recovered)) return;
    role.reads.shift();
    out.apply({ kind: 'query', queries }, id);
  }
}

/** Counts the acceptors that satisfy a condition. The leader itself always does. */
function countAcceptors({ state }: Step, { peers }: Leading, condition: (peer: Peer) => boolean): number {
  return state.settings.acceptors.filter((node) => {
    const peer = peers.get(node);
    return peer === undefined || condition(peer);
  }).length;
}
