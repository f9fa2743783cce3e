/**
 * PBFT under the faults of `pbft`, while two operators add and remove members. Clients begin with the founders alone,
 * removed replicas keep running, and one node is Byzantine in every epoch that has it.
 */

import { type GroupOptions, type Pbft, PbftClient } from '@troupe/pbft';
import { BEHAVIOURS, standInCryptography } from '@troupe/pbft/testing';
import type { NodeId, Ticks } from '@troupe/protocol';
import { type ClientWorld, defineSimulation, type View } from '@troupe/sim';
import {
  encodeMembers,
  encodeStop,
  epochOf,
  inEpoch,
  stopDigest,
} from '../../../packages/protocols/pbft/src/core/membership.ts';
import { epochIn } from '../../../packages/protocols/pbft/src/core/state.ts';
import { follow, startClients } from '../../../packages/protocols/pbft/src/sim/clients.ts';
import { simulatedMachine } from '../../../packages/protocols/pbft/src/sim/machine.ts';
import { observer, type PbftObserved, SAFETY_PROPERTIES } from '../../../packages/protocols/pbft/src/sim/observer.ts';
import {
  replicaOptions,
  SAFETY_TICKS,
  type SimulatedPbft,
  simulatedCore,
} from '../../../packages/protocols/pbft/src/sim/replicas.ts';

type PbftView = View<SimulatedPbft, PbftObserved>;
type World = ClientWorld<SimulatedPbft>;

const FOUNDERS = 4;
const KEY = 'key';
const UNWANTED = 'unwanted';
/** Changes continue for a while after the faults, because few of them complete during the faults. */
const CHANGES_END = SAFETY_TICKS + 500;
const OPERATORS = ['operator 1', 'operator 2'];

/** The simulation that `troupe sim pbft-members` runs. */
export default defineSimulation<SimulatedPbft, PbftObserved>({
  name: 'pbft-members',
  core: simulatedCore(),
  nodes: 7,
  options(self, nodes, draw) {
    const options = replicaOptions(nodes[0] as NodeId, nodes.slice(0, FOUNDERS), draw);
    const isByzantine = nodes[draw('byzantine node', nodes.length + 1)] === self;
    const behaviour = BEHAVIOURS[draw('its behaviour', BEHAVIOURS.length)];
    const credential = { key: KEY, kind: options.nodes.includes(self) ? 'founder' : 'joined' } as const;
    return {
      ...options,
      self,
      credential,
      clients: [...options.clients, ...OPERATORS],
      keys: isByzantine ? [behaviour] : [],
    };
  },
  variesThresholds: true,
  machine: simulatedMachine,
  faults: {
    processes: { crashes: (nodes) => nodes, staysDown: () => 0, crashesInWrites: true },
    disks: { failurePerMille: 50, full: true },
  },
  safetyTicks: SAFETY_TICKS,
  livenessTicks: 12_000,
  clients(world) {
    startClients(world);
    for (const name of OPERATORS) startOperator(world, name);
  },
  observer,
  always: {
    ...Object.fromEntries(
      SAFETY_PROPERTIES.map((name) => [name, ({ observed }: PbftView) => observed.broken.get(name) ?? true]),
    ),
    'a stop needs the consent of a quorum': ({ nodes }) =>
      nodes.every(({ state }) => !state.stop?.keys.includes(UNWANTED)),
    'all replicas have the same handovers': ({ nodes }) => {
      const chains = nodes.map(({ state }) => state.durable.handovers ?? []);
      const longest = chains.reduce((one, other) => (other.length > one.length ? other : one));
      return chains.every((chain) =>
        chain.every(
          ({ digest, members }, at) =>
            digest === longest[at]?.digest && `${members.nodes}` === `${longest[at].members.nodes}`,
        ),
      );
    },
  },
  sometimes: {
    'the members change during the faults': (view) => view.now < SAFETY_TICKS && epochIn(latest(view)) > 0,
    'the members change five times': (view) => epochIn(latest(view)) >= 5,
    'the group tolerates two faults': (view) => latest(view).settings.faults === 2,
    'a replica is down between a stop and its handover': ({ nodes }) =>
      nodes.some(({ isUp, state }) => !isUp && state.stop !== undefined),
    'a replica is three epochs behind': (view) =>
      view.nodes.some(
        ({ id, state }) => latest(view).settings.nodes.includes(id) && epochIn(state) < epochIn(latest(view)) - 2,
      ),
    'the view changes in a later epoch': (view) => epochIn(latest(view)) > 0 && latest(view).durable.view > 0,
  },
  eventually: {
    'every call completes, and the correct members converge': (view) => {
      const { observed, nodes, now } = view;
      if (!observed.reached.has('finished') || now < CHANGES_END) return 'a client is still waiting';
      const { settings } = latest(view);
      for (const { id, state } of nodes) {
        if (observed.byzantine.has(id) || !settings.nodes.includes(id)) continue;
        if (state.settings.members?.epoch !== settings.members?.epoch || state.stop) return `${id} has not moved`;
        if (state.index < observed.order.size) return `${id} has executed ${state.index} of ${observed.order.size}`;
      }
      return true;
    },
  },
});

const latest = ({ nodes }: PbftView): Pbft['State'] =>
  nodes.map(({ state }) => state).reduce((one, other) => (epochIn(other) > epochIn(one) ? other : one));

function startOperator(world: World, name: string): void {
  let client: PbftClient | undefined;
  let isWaiting = false;
  const now = (): Ticks => world.now as Ticks;
  const open = (group: GroupOptions): PbftClient =>
    new PbftClient(
      { ...group, client: name, instance: 'only', retransmitTicks: 80 as Ticks },
      standInCryptography(name),
      (to, frame) =>
        world.request(to, { kind: 'request', frame }, (reply) => {
          if (reply.kind === 'reply') client?.receive(now(), reply.frame);
          if (reply.kind === 'moved') follow(world, client as PbftClient, to, reply);
        }),
    );
  const change = (operator: PbftClient): void => {
    const { settings } = operator;
    const { nodes: current, quorum } = settings;
    const epoch = epochOf(settings);
    const target = world.nodes[world.choose('member', world.nodes.length)] as NodeId;
    const nodes = current.includes(target) ? current.filter((id) => id !== target) : [...current, target];
    const faults = Math.floor((nodes.length - 1) / 3);
    if (faults === 0) return;
    const lacksConsent = world.choose('too few consents', 6) === 1;
    const next = encodeMembers({
      epoch: epoch + 1,
      nodes,
      faults,
      keys: nodes.map(() => (lacksConsent ? UNWANTED : KEY)),
    });
    const digest = stopDigest(settings, operator.verifier, next);
    const consents = current.map((node, at) =>
      at < quorum - Number(lacksConsent) ? inEpoch(standInCryptography(node), epoch).sign(digest) : '',
    );
    const primary = nodes[world.choose('first primary', nodes.length)] as NodeId;
    isWaiting = true;
    operator.stop(now(), encodeStop(next, consents, primary), () => (isWaiting = false));
  };
  const poll = (): void => {
    if (client === undefined)
      world.request(world.nodes[world.choose('contact', FOUNDERS)] as NodeId, { kind: 'group' }, (reply) => {
        if (reply.kind === 'group') client ??= open(reply.group);
      });
    else if (!isWaiting && world.now < CHANGES_END - 200) change(client);
    client?.tick(now());
    world.after(10 + world.choose('pause of an operator', 80), poll);
  };
  poll();
}
