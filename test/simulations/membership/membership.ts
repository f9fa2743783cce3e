/**
 * SWIM membership under joins, leaves, crashes, restarts, message loss and partitions. After the random faults, each seed
 * continues with a long split, a slow member, or neither. It also draws the split-brain resolver.
 */

import { type Resolver, swim } from '@troupe/membership';
import type { NodeId, Ticks } from '@troupe/protocol';
import { type ClientWorld, type DrawOption, defineSimulation } from '@troupe/sim';
import { always, eventually, FAULTS_END, type MembershipObserved, observer, sometimes } from './properties.ts';
import { type Script, type Scripted, scripted } from './scripted.ts';

const FOUNDERS_MIN = 3;
/** Joins, leaves and the split begin before this tick. */
const CHANGES_END = 700;
const SPLIT_END = 1_500;
const SLOW_START = 900;
const SLOW_END = 1_200;
/** Longer than the shortest suspicion (48 ticks), and shorter than an unconfirmed one (192 ticks). */
const SLOW_DELAY_MAX = 150;
const CONVERGENCE_TICKS = 1_200;

const SETTINGS = {
  probeInterval: 16,
  probeTimeout: 5,
  suspicionMultiplier: 3,
  unconfirmedMultiplier: 4,
  slowdownMax: 3,
} as const;

/** The simulation of membership that `troupe sim membership` runs. */
export default defineSimulation<Scripted, MembershipObserved>({
  name: 'membership',
  core: scripted(swim),
  nodes: [FOUNDERS_MIN, 7],
  options(self, nodes, draw) {
    const founders = nodes.slice(0, nodes.length - draw('joiners', nodes.length - FOUNDERS_MIN + 1));
    const startAt = founders.includes(self) ? 0 : draw(`start of ${self}`, CHANGES_END);
    const role = draw(`role of ${self}`, 2) === 0 ? 'primary' : '';
    const resolver = drawResolver(founders.length, draw);
    return { ...SETTINGS, self, nodes: founders, role, resolver, script: drawScript(startAt, nodes, draw) };
  },
  faults: {
    processes: { staysDown: () => 1 },
    // The script reads each node's clock.
    clocks: { offsetMax: 0 as Ticks, driftPerMillion: 0 },
  },
  safetyTicks: FAULTS_END,
  livenessTicks: SPLIT_END + CONVERGENCE_TICKS - FAULTS_END,
  clients: updateAndLeave,
  observer,
  always,
  sometimes,
  eventually,
});

function drawResolver(founders: number, draw: DrawOption): Resolver | null {
  const size = Math.floor(founders / 2) + 1;
  const resolvers = [
    null,
    { strategy: 'keep-majority' },
    { strategy: 'keep-oldest' },
    { strategy: 'static-quorum', size },
  ] as const;
  return resolvers[draw('resolver', resolvers.length)] ?? null;
}

function drawScript(startAt: number, nodes: readonly NodeId[], draw: DrawOption): Script {
  const none = { members: [], from: 0, until: 0, delay: 0 };
  const plain = { startAt, split: none, slow: none, end: CHANGES_END };
  const scenario = draw('scenario', 4);
  if (scenario === 0) return plain;
  if (scenario === 1) {
    const members = [nodes[draw('slow member', nodes.length)] as NodeId];
    const delay = 1 + draw('slow by', SLOW_DELAY_MAX);
    return { ...plain, slow: { members, from: SLOW_START, until: SLOW_END, delay }, end: SLOW_END + delay };
  }
  const members = nodes.filter((id) => draw(`side of ${id}`, 2) === 1);
  return { ...plain, split: { members, from: draw('split at', CHANGES_END), until: SPLIT_END }, end: SPLIT_END };
}

function updateAndLeave(world: ClientWorld<Scripted>): void {
  const requests: Scripted['Request'][] = [{ kind: 'update', metadata: { version: '2' } }, { kind: 'leave' }];
  for (const request of requests) {
    const node = world.nodes[world.choose(`member to ${request.kind}`, world.nodes.length + 1) - 1];
    if (node !== undefined)
      world.after(world.choose(`${request.kind} at`, CHANGES_END), () => world.request(node, request));
  }
}
