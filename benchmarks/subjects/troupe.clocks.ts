/** Troupe's clocks. A merged stamp counts as handled only if it is ordered after its cause. */

import {
  boundedClock,
  type Clock,
  contextOf,
  decodeSnowflake,
  decodeUuidV7,
  emptyVersions,
  hybridLogicalClock,
  lamportClock,
  matrixClock,
  physicalClock,
  Snowflake,
  siblingsOf,
  syncVersions,
  UuidV7,
  type VersionSet,
  vectorClock,
  writeVersion,
} from 'troupe/clocks';
import { type NodeId, nodeId, type Ticks } from 'troupe/protocol';
import { type Bench, timed } from '../harness/outcome.ts';
import { CLOCK_NODES } from '../workloads/clocks.ts';
import type { Prepare } from './subject.ts';

const EPOCH = Date.UTC(2020, 0, 1);
const NODES = Array.from({ length: CLOCK_NODES }, (_, index) => nodeId(`n${index + 1}`));

export const clocks: Readonly<Record<string, Prepare>> = {
  lamport: () => stamps(lamportClock),
  hybrid: () => stamps(hybridLogicalClock()),
  bounded: () => stamps(boundedClock()),
  physical: () => stamps(physicalClock),
  vector: () => stamps(vectorClock),
  matrix: () => stamps(matrixClock),
  dotted: versions,
  snowflake: () => {
    // No machine bits, so that the sequence number does not limit the generation rate.
    const layout = { timeBits: 41, machineBits: 0, sequenceBits: 22, epoch: EPOCH };
    const ids = new Snowflake({ ...layout, machine: 0 });
    return making(
      () => {
        for (;;) {
          const id = ids.take(Date.now());
          if (id !== undefined) return id;
        }
      },
      (id) => decodeSnowflake(id, layout).time >= EPOCH,
    );
  },
  'uuid-v7': () => {
    const ids = new UuidV7((bytes) => crypto.getRandomValues(bytes));
    return making(
      () => ids.take(Date.now()),
      (id) => decodeUuidV7(id).time > 0,
    );
  },
};

function stamps<State, Stamp>(clock: Clock<State, Stamp>): Bench {
  const states = NODES.map((node) => clock.init(node));
  let rounds = 0;
  return inRounds((from, to) => {
    const now = (1_000 + (++rounds >>> 6)) as Ticks;
    const sent = clock.tick(states[from] as State, now);
    if (clock.refusal(states[to] as State, sent, now) !== undefined) return false;
    clock.receive(states[to] as State, sent, now);
    return true;
  });
}

/** Each writer has read the previous version, so only its own version remains after the merge. */
function versions(): Bench {
  const stores = NODES.map(() => emptyVersions<number>());
  let version = 0;
  return inRounds((from, to) => {
    const read = stores[from] as VersionSet<number>;
    const written = writeVersion(read, contextOf(read), NODES[from] as NodeId, ++version);
    stores[from] = written;
    const merged = syncVersions(stores[to] as VersionSet<number>, written);
    stores[to] = merged;
    const standing = siblingsOf(merged);
    return standing.length === 1 && standing[0] === version;
  });
}

/** Passes stamps around the nodes in a ring. `pass` returns whether the stamp was merged correctly. */
function inRounds(pass: (from: number, to: number) => boolean): Bench {
  let at = 0;
  const go = (rounds: number): number => {
    let taken = 0;
    for (let i = 0; i < rounds; i++) {
      const next = at + 1 === CLOCK_NODES ? 0 : at + 1;
      if (pass(at, next)) taken += 2;
      at = next;
    }
    return taken;
  };
  // Fill the vectors by letting every node learn of every other.
  go(CLOCK_NODES * 2);
  return {
    run(count) {
      let handled = 0;
      return timed(
        count,
        () => {
          handled = go(Math.ceil(count / 2));
        },
        // Stamps come in pairs, so an odd count produces one extra.
        () => Math.min(handled, count),
      );
    },
  };
}

/** An id counts as handled if it is valid and differs from the previous one. */
export function making<Id>(take: () => Id, isProper: (id: Id) => boolean): Bench {
  return {
    run(count) {
      let last: Id | undefined;
      let different = 0;
      return timed(
        count,
        () => {
          for (let i = 0; i < count; i++) {
            const id = take();
            if (id !== last) different++;
            last = id;
          }
        },
        () => (last !== undefined && isProper(last) ? different : 0),
      );
    },
  };
}
