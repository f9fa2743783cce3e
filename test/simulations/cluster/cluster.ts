/**
 * Associations and cluster membership under loss, duplication, reordering, partitions, pauses, clock skew and process
 * death. After the random faults, some seeds continue with a broker outage, which must evict no process.
 */
import { isFlushed, type Membership } from '@troupe/cluster';
import type { NodeId, Ticks } from '@troupe/protocol';
import { type ClientWorld, defineSimulation, type View } from '@troupe/sim';
import { LINK, type Process, type ProcessState, process } from './process.ts';

const FAULTS_END = 700;
/** The views have converged by this tick. */
const OUTAGE_START = 1_150;
const OUTAGE_END = 1_400;
/** Processes reconnect up to this many ticks apart. */
const RECONNECT_TICKS = 50;
const END = 1_800;
const WRITES = 40;

export interface ClusterObserved {
  /** The members of each view, by its number. */
  readonly views: Map<number, string>;
  violation: string | undefined;
  disagreement: string | undefined;
  /** The tick at which the newest view first appeared. */
  lastViewAt: number;
  readonly seen: Set<string>;
}

type ClusterView = View<Process, ClusterObserved>;

export default defineSimulation<Process, ClusterObserved>({
  name: 'cluster',
  core: process,
  nodes: [3, 4],
  options: (self, nodes) => ({ self, nodes }),
  faults: {
    processes: { crashes: (nodes) => nodes, staysDown: () => 1 },
    clocks: { driftPerMillion: 100_000, offsetMax: 100_000 as Ticks },
  },
  safetyTicks: FAULTS_END,
  livenessTicks: END - FAULTS_END,
  clients,
  observer: {
    init: () => ({ views: new Map(), violation: undefined, disagreement: undefined, lastViewAt: 0, seen: new Set() }),
    on(observed, occurrence, now) {
      if (occurrence.kind !== 'indication') return;
      const { indication } = occurrence;
      observed.seen.add(indication.kind);
      if (indication.kind === 'violation') observed.violation ??= indication.what;
      if (indication.kind !== 'view') return;
      const { number, members } = indication.view;
      const text = members.map(({ incarnation }) => incarnation).join();
      const known = observed.views.get(number);
      if (known === undefined) observed.lastViewAt = now;
      else if (known !== text) observed.disagreement ??= `view ${number} is both [${known}] and [${text}]`;
      observed.views.set(number, text);
    },
  },
  always: {
    'writes arrive once and in order within a session': ({ observed }) => observed.violation ?? true,
    'all processes agree on each view': ({ observed }) => observed.disagreement ?? true,
    'a broker outage evicts no process': ({ observed }) => observed.lastViewAt < OUTAGE_START,
    'a stalled consumer buffers at most one window': ({ nodes }) =>
      nodes.every(({ state }) => !state.isStalled || unreadBytes(state) < LINK.windowBytes + LINK.segmentBytes),
  },
  finally: {
    'the view has exactly the running processes': viewsConverge,
    'running processes are connected and have read every write': linksConverge,
  },
  sometimes: {
    'a session ends': ({ observed }) => observed.seen.has('down'),
    'a fragmented write is reassembled': ({ observed }) => observed.seen.has('reassembled'),
    'a process leaves': ({ observed }) => observed.seen.has('left'),
    'a consumer uses up its credit': ({ nodes }) =>
      nodes.some(({ state }) => state.isStalled && unreadBytes(state) >= LINK.windowBytes),
    'a running process is evicted': ({ nodes }) =>
      nodes.some(({ state: { membership } }) => membership?.phase === 'joined' && !isMember(membership)),
  },
});

function clients(world: ClientWorld<Process>): void {
  const processes = world.nodes.slice(1);
  const pick = (label: string): NodeId => processes[world.choose(label, processes.length)] as NodeId;
  const at = (tick: number, node: NodeId, request: Process['Request']): void =>
    world.after(tick, () => world.request(node, request));
  for (let write = 0; write < WRITES; write++) {
    const request = {
      kind: 'write',
      isControl: world.choose('lane', 3) === 1,
      padding: world.choose('size', 24),
    } as const;
    // The last writes follow the outage, and must all arrive.
    at(write < WRITES - 4 ? world.choose('write at', FAULTS_END) : OUTAGE_END + 150, pick('writer'), request);
  }
  const stalled = pick('stalled consumer');
  const stallAt = world.choose('stall at', FAULTS_END);
  at(stallAt, stalled, { kind: 'stall', isOn: true });
  at(stallAt + 1 + world.choose('stall for', 500), stalled, { kind: 'stall', isOn: false });
  if (world.choose('leave', 4) === 1) at(world.choose('leave at', FAULTS_END), pick('leaver'), { kind: 'leave' });
  if (world.choose('outage', 2) === 0) return;
  const end = OUTAGE_END - world.choose('outage ends early', 150);
  for (const node of processes) {
    at(OUTAGE_START, node, { kind: 'cut-off', isOn: true });
    at(end + world.choose('reconnect', RECONNECT_TICKS), node, { kind: 'cut-off', isOn: false });
  }
}

function viewsConverge({ nodes }: ClusterView): boolean | string {
  if (nodes[0]?.isUp !== true) return true;
  const members = running(nodes).map(({ membership }) => membership as Membership);
  const expected = members.map(({ self }) => self.incarnation).join();
  const wrong = members.find(({ view }) => view.members.map(({ incarnation }) => incarnation).join() !== expected);
  return wrong === undefined || `${wrong.self.process} has view ${wrong.view.number}, which is not [${expected}]`;
}

/** This holds even if the log stays down. */
function linksConverge({ nodes }: ClusterView): boolean | string {
  const idOf = ({ membership }: ProcessState): string => membership?.self.incarnation as string;
  for (const from of running(nodes))
    for (const to of running(nodes)) {
      if (from === to) continue;
      if (!from.peers.has(idOf(to))) return `${from.self} does not know ${to.self}`;
      const link = from.links.get(idOf(to));
      if (link === undefined) continue;
      if (link.association.status !== 'up') return `${from.self} is not connected to ${to.self}`;
      if (!isFlushed(link.association) || `${link.written}` !== `${to.links.get(idOf(from))?.read}`)
        return `${to.self} has not read every write of ${from.self}`;
    }
  return true;
}

const running = (nodes: ClusterView['nodes']): ProcessState[] =>
  nodes.flatMap(({ isUp, state }) => (isUp && state.membership && state.membership.phase !== 'ended' ? [state] : []));

const isMember = ({ self, view }: Membership): boolean =>
  view.members.some(({ incarnation }) => incarnation === self.incarnation);

function unreadBytes({ links }: ProcessState): number {
  let most = 0;
  for (const { inbox } of links.values())
    most = Math.max(
      most,
      inbox.reduce((sum, { bytes }) => sum + bytes.length, 0),
    );
  return most;
}
