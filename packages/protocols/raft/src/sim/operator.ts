/**
 * While faults last, changes the membership, transfers leadership, requests log snapshots and sends hints that members
 * have stopped.
 */
import type { NodeId } from '@troupe/protocol';
import { Dispatcher } from '@troupe/replication';
import type { ClientWorld } from '@troupe/sim';
import type { RaftReply, RaftRequest } from '../index.ts';
import { type Configuration, isJoint, type MembershipChange, membersOf, type NodeChange, type Raft } from '../index.ts';
import { SimulatedRaftClient } from './connection.ts';
import type { Usage } from './usage.ts';

const REQUEST_TICKS = 100;

export class Operator {
  private readonly world: ClientWorld<Raft>;
  private readonly usage: Usage;
  readonly #connection: SimulatedRaftClient;
  readonly #requests: Dispatcher<RaftRequest, RaftReply, RaftReply>;

  constructor(world: ClientWorld<Raft>, usage: Usage) {
    this.world = world;
    this.usage = usage;
    this.#connection = new SimulatedRaftClient(world);
    // The operator makes one request at a time, so every batch has one item.
    this.#requests = new Dispatcher(this.#connection, {
      isReady: () => true,
      requestOf: (items) => ({ request: items[0]?.data as RaftRequest, items }),
      answersIn: (reply) => [reply],
      done: (item, reply) => {
        item.succeed(reply);
        return true;
      },
      hasEffects: true,
    });
  }

  start(): void {
    this.#later();
  }

  #later(): void {
    this.world.after(1 + this.world.choose('operator waits', this.usage.pace.operatorPauseMax), () => this.#next());
  }

  #next(): void {
    if (this.world.now >= this.usage.endsAt) return;
    const { nodes } = this.world;
    switch (this.world.choose('operator does', 8)) {
      case 1:
      case 2:
      case 3:
      case 4:
        return this.#changeMembers();
      case 5: {
        const to = this.world.choose('hand over to', nodes.length + 1);
        return this.#ask({ kind: 'transfer-leadership', to: to === 0 ? null : (nodes[to - 1] as NodeId) });
      }
      case 6:
        this.#connection.goElsewhere();
        return this.#ask({ kind: 'take-snapshot' });
      case 7:
        this.#spreadRumour();
        return this.#later();
      default:
        return this.#later();
    }
  }

  #changeMembers(): void {
    this.#ask({ kind: 'status' }, (reply) => {
      // A node that has not joined yet knows no configuration.
      if (reply.kind !== 'status' || membersOf(reply.status.configuration).length === 0) {
        this.#connection.goElsewhere();
        return this.#later();
      }
      this.#ask({ kind: 'change-membership', change: this.#change(reply.status.configuration) });
    });
  }

  /** Tells some members that another has stopped. Even a false hint must do no harm. */
  #spreadRumour(): void {
    const { world } = this;
    const { nodes } = world;
    const member = nodes[world.choose('has ended', nodes.length)] as NodeId;
    for (const node of nodes)
      if (world.choose('hears of it', 4) !== 1) world.request(node, { kind: 'member-ended', member }, () => {});
  }

  /** Sends a request through the shipped dispatcher. After a failure or a timeout the operator moves on. */
  #ask(request: RaftRequest, onReply: (reply: RaftReply) => void = () => this.#later()): void {
    this.#requests.submit(request, 0, { timeout: REQUEST_TICKS }, onReply as (reply: unknown) => void, () =>
      this.#later(),
    );
  }

  #change(configuration: Configuration): MembershipChange {
    const { world } = this;
    if (isJoint(configuration)) return { kind: 'leave-joint' };
    const change = this.#nodeChange(configuration);
    if (world.choose('joint', 2) === 0) return { kind: 'simple', change };
    const changes = [change];
    for (let more = world.choose('more changes', 3); more > 0; more--) {
      const other = this.#nodeChange(configuration);
      if (changes.every(({ node }) => node !== other.node)) changes.push(other);
    }
    return { kind: 'joint', changes, autoLeave: world.choose('leave by hand', 4) !== 1 };
  }

  #nodeChange({ voters, learners }: Configuration): NodeChange {
    const { world, usage } = this;
    const node = world.nodes[world.choose('change', world.nodes.length)] as NodeId;
    if (node === usage.witness) return { kind: voters.includes(node) ? 'remove' : 'add-witness', node };
    if (voters.includes(node)) return { kind: world.choose('demote', 3) === 1 ? 'add-learner' : 'remove', node };
    if (learners.includes(node)) return { kind: world.choose('promote', 4) === 1 ? 'remove' : 'add-voter', node };
    return { kind: world.choose('add as', 2) === 1 ? 'add-learner' : 'add-voter', node };
  }
}
