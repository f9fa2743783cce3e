/**
 * A world in which the writes never stop, not even after the faults. Members crash for long enough to need a log snapshot, and
 * sending one takes longer than the leader needs to take the next. The links could carry many times what is written, so every
 * member must catch up.
 */
import type { Ticks } from '@troupe/protocol';
import { NO_FAULTS, type Simulation, type View } from '@troupe/sim';
import type { Raft } from '../index.ts';
import { Connection } from './connection.ts';
import type { NamedCommand, RaftObserved } from './observer.ts';

type RaftSimulation = Simulation<Raft, RaftObserved>;

const SNAPSHOT_ENTRIES = 6;

export function sustainedWrites(simulation: RaftSimulation): RaftSimulation {
  return {
    ...simulation,
    nodes: 3,
    options: (self, nodes) => ({
      self,
      nodes,
      cluster: 'busy',
      electionTimeoutTicks: 50 as Ticks,
      heartbeatTicks: 10 as Ticks,
      snapshotEntries: SNAPSHOT_ENTRIES,
      retainedEntries: 2,
      snapshotChunkBytes: 16,
    }),
    faults: {
      ...NO_FAULTS,
      links: { ...NO_FAULTS.links, delayMax: 3 as Ticks, fifo: true, partitions: true },
      processes: { ...NO_FAULTS.processes, crashes: () => 1, staysDown: () => 0, recovery: true },
    },
    safetyTicks: 500,
    livenessTicks: 2_500,
    clients(world) {
      const proposer = new Connection(world).proposer({ commandBytesMax: 1 << 10, sessionLifetime: 500 });
      let count = 0;
      const write = (): void => {
        const command: NamedCommand = { kind: 'put', key: 'x', value: count, name: String(count++) };
        proposer.submit(command, undefined, later, later);
      };
      const later = (): void => world.after(4, write);
      later();
    },
    finally: {},
    sometimes: {},
    eventually: { 'every member catches up while writes continue': hasCaughtUp },
  };
}

function hasCaughtUp({ nodes }: View<Raft, RaftObserved>): boolean | string {
  const applied = nodes.map(({ state }) => state.volatile.lastApplied);
  const lag = Math.max(...applied) - Math.min(...applied);
  return lag <= SNAPSHOT_ENTRIES / 2 || `a member is ${lag} entries behind`;
}
