/** The guarantees of membership, as properties of a simulation. */

import { isLive, type Member } from '@troupe/membership';
import type { NodeId } from '@troupe/protocol';
import type { Observer, Properties, View } from '@troupe/sim';
import { isAcross, isDuring, type Script, type Scripted, type ScriptedState } from './scripted.ts';

/** The simulator's random faults end at this tick. From then on, every message arrives within two ticks. */
export const FAULTS_END = 500;
/** The time that final pings sent during a fault need to time out. */
const GRACE = 60;
/** A split's last ticks, in which each side must have made its decision. */
const DECIDED = 100;

export interface MembershipObserved {
  /** The latest time that a member declared another one failed. */
  verdict: { readonly at: number; readonly by: NodeId; readonly of: NodeId } | null;
  /** The members that crashed, or began to leave, and have not restarted since. */
  readonly gone: Set<NodeId>;
  /** The kinds of events that have occurred. */
  readonly seen: Set<string>;
}

type Cluster = View<Scripted, MembershipObserved>;
type MembershipProperties = Properties<Scripted, MembershipObserved>;

export const observer: Observer<Scripted, MembershipObserved> = {
  init: () => ({ verdict: null, gone: new Set(), seen: new Set() }),
  on(observed, occurrence, now) {
    const { node } = occurrence;
    if (occurrence.kind === 'crash') observed.gone.add(node);
    if (occurrence.kind === 'restart') observed.gone.delete(node);
    if (occurrence.kind !== 'indication') return;
    const event = occurrence.indication;
    if (event.kind !== 'member') {
      if (event.kind !== 'failover' || (event.holder !== null && event.previous !== null))
        observed.seen.add(event.kind);
      return;
    }
    const { id, status, joinOrder } = event.member;
    observed.seen.add(`${event.previous} to ${status}`);
    if (status === 'active' && joinOrder !== 0) observed.seen.add('admitted');
    if (status === 'left' && id === node) observed.gone.add(id);
    // A member that first learns of another one as failed has not removed it.
    const isVerdict =
      status === 'failed' && event.previous !== null && event.previous !== 'failed' && event.previous !== 'left';
    if (isVerdict && !observed.gone.has(id)) observed.verdict = { at: now, by: node, of: id };
  },
};

export const always: MembershipProperties = {
  'no live member is removed in a synchronous period': (cluster) => {
    const { verdict } = cluster.observed;
    if (verdict === null || verdict.at < FAULTS_END + GRACE) return true;
    const { at, by, of } = verdict;
    const { split, slow } = scriptOf(cluster);
    if (isAcross(split, by, of) && at >= split.from && at < split.until + GRACE) return true;
    if (slow.members.includes(of) && at >= slow.from && at < slow.until + slow.delay + GRACE) return true;
    return `${by} declared ${of} failed, although it is running and reachable`;
  },
  'at most one side of a split survives': (cluster) => {
    const serving = servingAtEndOfSplit(cluster);
    const [first] = serving;
    const other = first && serving.find((id) => isAcross(scriptOf(cluster).split, first, id));
    return other === undefined || `${first} and ${other} both serve, on different sides of the split`;
  },
};

export const eventually: MembershipProperties = {
  'views converge': (cluster) =>
    cluster.now < scriptOf(cluster).end ? 'the script has not ended' : divergence(cluster),
};

export const sometimes: MembershipProperties = {
  'a member is admitted': ({ observed }) => observed.seen.has('admitted'),
  'a member leaves': ({ observed }) => observed.seen.has('active to left'),
  'a suspicion is refuted': ({ observed }) => observed.seen.has('suspect to active'),
  'a failed member returns': ({ observed }) => observed.seen.has('failed to active'),
  'a partition heals': ({ observed }) => observed.seen.has('healed'),
  'a role fails over': ({ observed }) => observed.seen.has('failover'),
  'one side survives a split while the other is fenced': (cluster) => {
    const serving = servingAtEndOfSplit(cluster).length;
    return serving > 0 && serving < running(cluster).length;
  },
  'a slow member slows its probes': (cluster) => {
    const { slow } = scriptOf(cluster);
    if (!isDuring(slow, cluster.now)) return false;
    return running(cluster).some(({ swim }) => slow.members.includes(swim.self) && swim.slowdown > 1);
  },
};

function scriptOf({ nodes }: Cluster): Script {
  return (nodes[0] as Cluster['nodes'][number]).state.script;
}

function running({ nodes }: Cluster): ScriptedState[] {
  return nodes.filter(({ isUp, state }) => isUp && state.phase === 'running').map(({ state }) => state);
}

/** Returns the serving members during the last ticks of a split in a cluster with a resolver, and none at other times. */
function servingAtEndOfSplit(cluster: Cluster): NodeId[] {
  const { until } = scriptOf(cluster).split;
  if (cluster.now >= until || cluster.now < until - DECIDED) return [];
  const serving = running(cluster).filter(({ swim }) => swim.settings.resolver !== null && swim.view.serving);
  return serving.map(({ swim }) => swim.self);
}

/** Returns true if all running members have the same, correct view. Otherwise describes a difference. */
function divergence(cluster: Cluster): true | string {
  const members = running(cluster).map(({ swim }) => swim);
  const [first] = members;
  if (first === undefined) return true;
  const { view, settings } = first;
  const expected = JSON.stringify(view.members);
  const other = members.find((member) => JSON.stringify(member.view.members) !== expected);
  if (other !== undefined) return `${first.self} and ${other.self} have different views`;
  const isServing = members.some((member) => member.view.serving);
  // Without a serving side, a resolver admits no member.
  const isSettled = ({ status }: Member): boolean =>
    status === 'active' || (status === 'joining' && settings.resolver !== null && !isServing);
  const wrong = view.members.find((record) =>
    members.some(({ self }) => self === record.id) ? !isSettled(record) : isLive(record),
  );
  if (wrong !== undefined) return `every view has ${wrong.id} as ${wrong.status}`;
  if (!members.every((member) => member.view.serving === isServing)) return 'only some members serve';
  const mayBeFenced =
    settings.resolver?.strategy === 'static-quorum' || view.members.some(({ status }) => status === 'failed');
  return isServing || (settings.resolver !== null && mayBeFenced) || 'no member serves';
}
