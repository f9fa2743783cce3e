/** The SWIM core on a simulated network. A sample counts as handled if the crashed member, and no other, is declared failed. */

import { EMPTY_VIEW, nextView, SWIM_DEFAULTS } from '@troupe/membership/service';
import { mutate, TestNetwork } from '@troupe/protocol/testing';
import { type Member, type Swim, swim } from 'troupe/membership';
import { type Core, type NodeId, nodeId, sortedIds } from 'troupe/protocol';
import { type Bench, timed } from '../harness/outcome.ts';
import { CLUSTER_SIZES, MESSAGE_DELAY_MAX } from '../workloads/membership.ts';
import type { Prepare } from './subject.ts';

/** One round of table exchanges, after which the traffic repeats. */
const STABLE_MILLISECONDS = 5 * SWIM_DEFAULTS.probeInterval;
const DETECTION_MILLISECONDS_MAX = 60_000;

export const membership: Readonly<Record<string, Prepare>> = Object.fromEntries(
  CLUSTER_SIZES.map((size) => [`members-${size}`, () => bench(size)]),
);

function bench(size: number): Bench {
  let seed = 0;
  return {
    async run(count) {
      let figures: Record<string, number> | undefined;
      const outcome = await timed(
        count,
        () => (figures = sample(size, seed++)),
        () => (figures === undefined ? 0 : 1),
      );
      return { ...outcome, figures: figures ?? {} };
    },
  };
}

function sample(size: number, seed: number): Record<string, number> | undefined {
  const network = new TestNetwork(byReference(converged(size)), {
    seed,
    nodes: size,
    options: (self) => ({ self, nodes: [self] }),
    faults: { delayMax: MESSAGE_DELAY_MAX },
  });
  network.run(SWIM_DEFAULTS.probeInterval);
  let messages = 0;
  network.connected = () => ++messages > 0;
  network.run(STABLE_MILLISECONDS);
  const perMemberSecond = messages / size / (STABLE_MILLISECONDS / 1_000);

  const victim = network.ids[network.random.below(size)] as NodeId;
  const crashedAt = network.now;
  network.crash(victim);
  const delays: number[] = [];
  while (delays.length < size - 1) {
    if (network.now - crashedAt > DETECTION_MILLISECONDS_MAX) return undefined;
    network.run(SWIM_DEFAULTS.probeInterval);
    for (const entry of network.log.splice(0)) {
      if (entry.kind !== 'indication' || entry.indication.kind !== 'member') continue;
      const { id, status } = entry.indication.member;
      if (status !== 'failed') continue;
      if (id !== victim) return undefined;
      delays.push(entry.at - crashedAt);
    }
  }
  return {
    [`messages-${size}`]: perMemberSecond,
    [`detection-first-${size}`]: Math.min(...delays),
    [`detection-all-${size}`]: Math.max(...delays),
  };
}

/** Starts each member with a converged view. Simulating the joins would take longer than the measurement. */
function converged(size: number): Core<Swim> {
  const ids = sortedIds(Array.from({ length: size }, (_, index) => nodeId(`n${index + 1}`)));
  const members = ids.map(
    (id): Member => ({ id, status: 'active', incarnation: 2, joinOrder: 0, role: '', metadata: {} }),
  );
  const view = nextView(EMPTY_VIEW, members, true, 0);
  return {
    ...swim,
    step(state, event, out) {
      swim.step(state, event, out);
      if (event.kind !== 'start') return;
      for (const member of members) state.members.set(member.id, member);
      Object.assign(state, { view, peers: ids.filter((id) => id !== state.self), rumors: [] });
    },
  };
}

/** Sends a number in place of each message. Messages are immutable, and the test network would copy them. */
function byReference(core: Core<Swim>): Core<Swim> {
  const inFlight = new Map<unknown, Swim['Message']>();
  let next = 0;
  return mutate(core, {
    out: (out) => ({
      send(to, message) {
        inFlight.set(++next, message);
        out.send(to, next as never);
      },
    }),
    event(event) {
      if (event.kind !== 'message') return event;
      const message = inFlight.get(event.message) as Swim['Message'];
      inFlight.delete(event.message);
      return { ...event, message };
    },
  });
}
