/**
 * Raft under message loss, partitions, crashes with recovery, pauses, slow and failing disks, and clock drift. Members
 * join and leave, transfer leadership and compact their logs, while the shipped client reads and writes a key-value
 * machine.
 */
import { keyValue as keyValueModel } from '@troupe/check';
import type { NodeId, Ticks } from '@troupe/protocol';
import { jointVoteResult } from '@troupe/quorum';
import { memberMachine } from '@troupe/replication';
import { catchesUp, keepWriting } from '@troupe/replication/sim';
import { type DrawOption, defineSimulation, type NodeView, type Properties, type View } from '@troupe/sim';
import { explained } from '@troupe/sim/history';
import { WELL_FORMED } from '@troupe/sim/internal';
import {
  keyValue,
  machineOf,
  membersOf,
  type Raft,
  type RaftCommand,
  type RaftOptions,
  type RaftResult,
  raft,
} from '../index.ts';
import { AUDITED_PROPERTIES, type AuditedProperty, LogAudit } from './audit.ts';
import { SESSION_TICKS, useMembers } from './clients.ts';
import { configurationInLog, isVoterOf } from './configurations.ts';
import { SimulatedRaftClient } from './connection.ts';
import { exploration } from './exploration.ts';
import { Milestones } from './milestones.ts';
import { historyOf, type NamedCommand, observer, type RaftObserved } from './observer.ts';

type RaftView = View<Raft, RaftObserved>;

const SAFETY_TICKS = 2_000;
const LIVENESS_TICKS = 4_000;
const ELECTION_TICKS = 50;
const SHORT_ELECTION_TICKS = 35;
const HEARTBEAT_TICKS = 10;
/** By the draw of the timing. Clients pause only briefly, so groups must quiesce much sooner than in production. */
const QUIESCE_TICKS: Readonly<Record<number, number>> = { 4: 1, 5: HEARTBEAT_TICKS };
/**
 * A clock runs between 1 − d and 1 + d times as fast as real time, so two clocks differ in rate by at most this much.
 */
const DRIFT_PER_MILLION = 150_000;
const RATES_DIFFER_PER_MILLION = Math.ceil(((2 * DRIFT_PER_MILLION) / (1_000_000 - DRIFT_PER_MILLION)) * 1_000_000);
/** A run is excused from progress only near its end, so that a temporary obstacle does not count. */
const EXCUSED_FROM = SAFETY_TICKS + LIVENESS_TICKS - 10 * ELECTION_TICKS;

/** Draws one of the values, once per run. */
const pick = <T>(draw: DrawOption, label: string, values: readonly [T, ...T[]]): T =>
  values[draw(label, values.length)] as T;

/** The state machine that the simulated members run. */
export const machine = (): ((command: RaftCommand) => RaftResult) =>
  machineOf(memberMachine(keyValue(), { lifetimeTicks: SESSION_TICKS as Ticks }));

/** The simulation of Raft that `troupe sim raft` runs. */
export default defineSimulation<Raft, RaftObserved>({
  name: 'raft',
  core: raft,
  nodes: [4, 7],
  options: raftOptions,
  machine,
  // All members may be down together, because their promises are on disk. One may stay down after the faults end.
  faults: {
    links: { delayMax: 40 as Ticks, outageMax: 600 as Ticks },
    processes: { crashes: (nodes) => nodes, staysDown: () => 1, crashesInWrites: true },
    disks: { delayMax: 10 as Ticks, failurePerMille: 50, full: true },
    clocks: { driftPerMillion: DRIFT_PER_MILLION },
  },
  safetyTicks: SAFETY_TICKS,
  livenessTicks: LIVENESS_TICKS,
  clients(world) {
    useMembers(world, {
      endsAt: SAFETY_TICKS,
      hasLeases: world.choose('lease reads', 2) === 1,
      witness: world.choose('witness', 3) === 1 ? world.nodes.at(-1) : undefined,
    });
    keepWriting(
      world,
      SAFETY_TICKS,
      () => new SimulatedRaftClient(world).proposer({ commandBytesMax: 1 << 10, sessionLifetime: SESSION_TICKS }),
      (count): NamedCommand => ({ kind: 'put', key: 'busy', value: count, name: `busy.${count}` }),
    );
  },
  observer,
  always: {
    ...WELL_FORMED,
    ...audited(),
    'exactly once': ({ observed }) => observed.broken.get('exactly once') ?? true,
  },
  finally: {
    'the history of clients is linearizable': ({ observed }) => explained(historyOf(observed), keyValueModel()),
  },
  sometimes: reached(
    'a lease read is answered at once',
    'a lease read has to wait',
    'a lease read is refused',
    'a command whose outcome was unknown is retried, and answered',
    'session: session-expired',
    'a leader hands its office over',
    'a change of membership is answered',
    'a member that lags gets a log snapshot',
    'a member is told that it was removed',
    'refused: disk-failed',
    'refused: no-lease',
    'refused: transferring',
    'a member that was removed is a member again',
    'entries are truncated',
    'the leader changes while the configuration is joint',
    'a joint configuration is committed',
    'a leader that reaches no quorum steps down',
    'a witness makes up a quorum',
    'what a disk refused is written anew',
    'a learner that lags gets a log snapshot',
    'a log snapshot that one leader broke off goes on with another',
    'a pre-vote is refused',
    'an entry is committed that a spare was not sent',
    'a log snapshot comes in several chunks',
    'an idle group quiesces',
    'a quiescent follower gets another leader',
  ),
  eventually: {
    'all that was asked for is done, and all members agree': (view) => isExcused(view) || hasSettled(view),
    'a lagging member catches up while writes continue': (view) =>
      isExcused(view) || sendsOneEntryPerRoundTrip(view) || catchesUp(view.now - SAFETY_TICKS, appliedByMembers(view)),
  },
  exploration,
});

function raftOptions(self: NodeId, nodes: readonly NodeId[], draw: DrawOption): RaftOptions {
  const checkQuorum = checksQuorum(nodes.indexOf(self), draw('no check of the quorum', 8));
  const timing = draw('shorter timeouts', 8);
  return {
    self,
    // The others join later.
    nodes: nodes.slice(0, Math.max(3, nodes.length - 2)),
    cluster: 'simulated',
    electionTimeoutTicks: timeoutOf(nodes.indexOf(self), timing),
    quiesceTicks: (QUIESCE_TICKS[timing] ?? 0) as Ticks,
    heartbeatTicks: HEARTBEAT_TICKS as Ticks,
    preVote: hasPreVote(nodes.indexOf(self), draw('pre-votes', 4)),
    checkQuorum,
    // Without leases, which is the default, a member may forget its leader when told that it has stopped.
    leaseReads: checkQuorum && draw('no leases', 5) !== 1 ? { driftPerMillionMax: RATES_DIFFER_PER_MILLION } : null,
    appendEntriesMax: pick(draw, 'entries of one message', [1_024, 1, 2, 5]),
    inflightMax: pick(draw, 'messages under way', [4, 1, 2, 16]),
    thriftyTicks: pick(draw, 'ticks that spares wait', [0, HEARTBEAT_TICKS]) as Ticks,
    snapshotEntries: pick(draw, 'entries until a log snapshot', [0, 3, 8, 30]),
    retainedEntries: pick(draw, 'entries behind a log snapshot', [0, 1, 10]),
    snapshotChunkBytes: pick(draw, 'bytes of a chunk', [1 << 16, 12, 30, 200, 12]),
  };
}

/** All members check the quorum, or none, or only some. A lease must not depend on those that do not. */
function checksQuorum(place: number, drawn: number): boolean {
  return drawn !== 1 && (drawn !== 2 || place % 2 === 0);
}

/** Some members get a shorter timeout, so their stickiness ends earlier than a leader would assume. */
function timeoutOf(place: number, drawn: number): Ticks {
  return (drawn === 1 && place % 2 === 1 ? SHORT_ELECTION_TICKS : ELECTION_TICKS) as Ticks;
}

/** All members use pre-votes, or none, or only some, as during a rolling upgrade. */
function hasPreVote(place: number, drawn: number): boolean {
  return drawn < 2 || (drawn === 2 && place % 2 === 0);
}

interface Audited {
  /** Kept apart from `observed`, which properties must not change. */
  readonly found: Pick<RaftObserved, 'broken' | 'reached'>;
  readonly audit: LogAudit;
  readonly milestones: Milestones;
  leases: number;
}

/** One per run. A run's view is always the same object. */
const audits = new WeakMap<RaftView, Audited>();

function inspect(view: RaftView): void {
  let known = audits.get(view);
  if (known === undefined) {
    const found: Audited['found'] = { broken: new Map(), reached: new Set() };
    known = { found, audit: new LogAudit(found), milestones: new Milestones(found.reached), leases: 0 };
    audits.set(view, known);
  }
  const { audit, milestones } = known;
  audit.inspect(view.nodes);
  milestones.inspect(view.nodes);
  const { leased } = view.observed;
  if (leased !== undefined && leased.number > known.leases) {
    known.leases = leased.number;
    audit.checkLease(leased.node, view.nodes);
  }
}

/** The properties are checked in this order after every event, and the first one runs the audit for all. */
function audited(): Properties<Raft, RaftObserved> {
  const property = (name: AuditedProperty) => (view: RaftView) => {
    if (name === AUDITED_PROPERTIES[0]) inspect(view);
    return view.observed.broken.get(name) ?? audits.get(view)?.found.broken.get(name) ?? true;
  };
  return Object.fromEntries(AUDITED_PROPERTIES.map((name) => [name, property(name)]));
}

function reached(...names: readonly string[]): Properties<Raft, RaftObserved> {
  const condition = (name: string) => (view: RaftView) =>
    view.observed.reached.has(name) || audits.get(view)?.found.reached.has(name) === true;
  return Object.fromEntries(names.map((name) => [name, condition(name)]));
}

/** Whether Raft guarantees no progress in this state, at the end of the fault-free phase. */
function isExcused(view: RaftView): boolean {
  return view.now >= EXCUSED_FROM && (!canProgress(view) || isDisrupted(view));
}

/**
 * Whether a quorum of every configuration in use is up. With a witness, all members must be up, because an entry that
 * only the witness and a stopped member have is unavailable.
 */
function canProgress({ nodes }: RaftView): boolean {
  const isUp = (id: NodeId) => nodes.some((node) => node.id === id && node.isUp);
  return nodes.every(({ state, isUp: counts }) => {
    const configuration = configurationInLog(state);
    const { voters, outgoing, witnesses } = configuration;
    if (!counts || voters.length === 0) return true;
    if (witnesses.length > 0) return membersOf(configuration).every(isUp);
    return jointVoteResult(voters, outgoing, isUp) === 'won';
  });
}

function mayCampaign({ id, state }: NodeView<Raft>): boolean {
  return state.volatile.configurations.some(({ configuration }) => isVoterOf(configuration, id));
}

function isAhead(one: NodeView<Raft>, other: NodeView<Raft>): boolean {
  return (lastTerm(one) - lastTerm(other) || lastIndex(one) - lastIndex(other)) > 0;
}

/**
 * Whether a removed voter disrupts the cluster. If it has not learned that its removal is committed, it campaigns
 * forever. Without pre-votes, and unless all others have leader stickiness, its rising term deposes each leader.
 *
 * @paper Ongaro's thesis §4.2.2, §4.2.3
 */
function isDisrupted({ nodes }: RaftView): boolean {
  const up = nodes.filter(({ isUp }) => isUp);
  const latest = up.find((one) => !up.some((other) => isAhead(other, one)));
  if (latest === undefined) return false;
  const members = membersOf(configurationInLog(latest.state));
  const haveStickyLeader = up.every(({ id, state }) => state.settings.checkQuorum || !members.includes(id));
  return (
    !haveStickyLeader &&
    up.some((node) => mayCampaign(node) && !members.includes(node.id) && !node.state.settings.preVote)
  );
}

function lastTerm({ state }: NodeView<Raft>): number {
  const { base, entries } = state.durable.log;
  return entries.at(-1)?.term ?? base.term;
}

function lastIndex({ state }: NodeView<Raft>): number {
  const { base, entries } = state.durable.log;
  return base.index + entries.length;
}

/** There is a leader, every client is done, and every running member has caught up. */
function hasSettled({ nodes, observed }: RaftView): boolean | string {
  const leader = leaderOf(nodes) ?? mostAdvancedQuiescent(nodes);
  if (observed.done.size < observed.clients || observed.clients === 0)
    return `${observed.done.size} of ${observed.clients} clients are done`;
  if (leader === undefined) return 'there is no leader';
  const { commitIndex } = leader.state.volatile;
  if (commitIndex < lastIndex(leader)) return `${leader.id} has entries that are not committed`;
  const members = membersOf(configurationInLog(leader.state));
  const late = nodes.find(
    ({ id, isUp, state }) => isUp && members.includes(id) && state.volatile.lastApplied < commitIndex,
  );
  return late === undefined || `${late.id} has applied ${late.state.volatile.lastApplied} of ${commitIndex}`;
}

/**
 * Whether a follower can receive entries only as fast as the writer adds them, which is one per round trip. It then
 * keeps its lag until the writes stop.
 */
function sendsOneEntryPerRoundTrip({ nodes }: RaftView): boolean {
  return nodes.every(({ state: { settings } }) => settings.appendEntriesMax * settings.window.messagesMax === 1);
}

/** Returns the last applied index of each running member, according to the most advanced one. */
function appliedByMembers({ nodes }: RaftView): number[] {
  const up = nodes.filter(({ isUp }) => isUp);
  const [first] = up.toSorted((a, b) => b.state.volatile.lastApplied - a.state.volatile.lastApplied);
  const members = first === undefined ? [] : membersOf(configurationInLog(first.state));
  return up.filter(({ id }) => members.includes(id)).map(({ state }) => state.volatile.lastApplied);
}

function leaderOf(nodes: readonly NodeView<Raft>[]): NodeView<Raft> | undefined {
  return nodes
    .filter(({ isUp, state }) => isUp && state.volatile.role === 'leader')
    .toSorted((a, b) => b.state.durable.term - a.state.durable.term)[0];
}

/** A quiescent group needs no leader until its next request. */
function mostAdvancedQuiescent(nodes: readonly NodeView<Raft>[]): NodeView<Raft> | undefined {
  return nodes
    .filter(({ isUp, state }) => isUp && state.volatile.isQuiescent === true)
    .toSorted((a, b) => lastIndex(b) - lastIndex(a))[0];
}
