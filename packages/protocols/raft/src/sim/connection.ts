/** Runs the shipped Raft client in the simulator. Only the transport and the clock are simulated: one tick is one millisecond. */
import type { NodeId } from '@troupe/protocol';
import { ask, schedulerOf } from '@troupe/replication/sim';
import type { ClientWorld } from '@troupe/sim';
import type { Raft, RaftRequest } from '../index.ts';
import { type Outcome, RaftGroup } from '../service/client/index.ts';

/** The transport gives up on a request after this long, as an ask does when the member's node is found to be down. */
const CONNECTION_TICKS = 120;
const UNREACHED: Outcome = { kind: 'unreached', error: { reason: 'the member is down' } };
const UNANSWERED: Outcome = { kind: 'unknown', error: { reason: 'the member did not answer' } };

/** One client's connection to the simulated members. It receives no indications, so it learns the leader from replies alone. */
export class SimulatedRaftClient extends RaftGroup {
  readonly #world: ClientWorld<Raft>;

  constructor(world: ClientWorld<Raft>) {
    super(schedulerOf(world));
    this.#world = world;
    this.goElsewhere();
  }

  get ids(): readonly NodeId[] {
    return this.#world.nodes;
  }

  has(): boolean {
    return true;
  }

  /** Makes the client take a random member for the leader, as it would after a stale hint. */
  goElsewhere(): void {
    const { nodes } = this.#world;
    this.setLeader(nodes[this.#world.choose('member', nodes.length)] as NodeId);
  }

  protected transmit(to: NodeId, request: RaftRequest, timeout: number, done: (outcome: Outcome) => void): void {
    ask(this.#world, to, request, Math.min(timeout, CONNECTION_TICKS), (outcome) => {
      if (outcome.kind === 'replied') done(outcome);
      else done(outcome.kind === 'unreached' ? UNREACHED : UNANSWERED);
    });
  }
}
