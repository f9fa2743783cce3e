/** The simulated clients' access to the nodes, with timeouts. */

import type { NodeId } from '@troupe/protocol';
import type { RaftReply, RaftRequest } from '@troupe/raft';
import { ask } from '@troupe/replication/sim';
import type { ClientWorld } from '@troupe/sim';
import type {
  BatchOutcome,
  ControlResult,
  DhtClientHost,
  DhtReply,
  DirectHost,
  DirectOutcome,
  Layout,
  Result,
  Ring,
} from '../index.ts';
import type { Losable } from './data-loss.ts';
import { controlResultOf, type Node, proposal } from './node.ts';

/** The first nodes form the Raft group. */
export const VOTERS = 3;
const TIMEOUT_TICKS = 150;
const RAFT_ATTEMPTS = 4;
const LATE_TICKS_MAX = 400;

/** The clients learn from the store's name whether its quorums are sloppy. */
export function isSloppy({ store }: Pick<Layout, 'store'>): boolean {
  return store === 'sloppy';
}

export function quorumSettingsOf({ layout }: Ring): DirectHost['settings'] {
  const quorum = (layout.n >> 1) + 1;
  return { level: 'eventual', r: quorum, w: quorum, sloppy: isSloppy(layout) };
}

type Outcome<Reply> = Reply | 'not-sent' | 'no-reply';

export class Remote {
  readonly world: ClientWorld<Node>;
  #leader: NodeId;

  constructor(world: ClientWorld<Node>) {
    this.world = world;
    this.#leader = world.nodes[0] as NodeId;
  }

  pick<T>(label: string, values: readonly T[]): T {
    return values[this.world.choose(label, values.length)] as T;
  }

  member(node: NodeId, request: Losable['Request'], done: (reply: Outcome<DhtReply>) => void): void {
    this.#ask(node, { side: 'left', request } as Node['Request'], done);
  }

  /** Asks several members concurrently. `done` gets the replies that have arrived in time. */
  members(nodes: readonly NodeId[], request: Losable['Request'], done: (replies: readonly DhtReply[]) => void): void {
    const replies: DhtReply[] = [];
    let remaining = nodes.length;
    for (const node of nodes) {
      this.member(node, request, (reply) => {
        if (typeof reply !== 'string') replies.push(reply);
        if (--remaining === 0) done(replies);
      });
    }
  }

  /** Tries other voters while Raft rejects the request. `'no-reply'` means that a proposal may still be committed. */
  control(request: RaftRequest, done: (result: Outcome<ControlResult>) => void, attempts = RAFT_ATTEMPTS): void {
    this.#ask<RaftReply>(this.#leader, { side: 'right', request }, (reply) => {
      const result = typeof reply === 'string' ? undefined : controlResultOf(reply);
      if (result !== undefined) return done(result);
      const hint = typeof reply !== 'string' && reply.kind === 'refused' ? reply.leader : null;
      this.#leader = hint ?? this.pick('voter', this.world.nodes.slice(0, VOTERS));
      if (reply === 'no-reply' || (reply !== 'not-sent' && reply.kind !== 'refused')) done('no-reply');
      else if (attempts === 1) done('not-sent');
      else this.world.after(5, () => this.control(request, done, attempts - 1));
    });
  }

  /** @param isDirect whether the client contacts replicas itself */
  clientHost(ring: Ring, isDirect: boolean): DhtClientHost {
    const { world } = this;
    const direct: DirectHost = {
      settings: quorumSettingsOf(ring),
      send: (member, request, done) => {
        const send = (): void => this.member(member, request, (reply) => done(reply as DirectOutcome));
        // A late write must not undo a delete that has been purged in the meantime.
        const isLate = request.kind === 'store' && world.choose('late write', 8) === 7;
        if (isLate) world.after(world.choose('write delay', LATE_TICKS_MAX), send);
        else send();
      },
    };
    return {
      direct: isDirect ? direct : undefined,
      now: () => world.now,
      after: (ticks, action) => world.after(ticks, action),
      send: (member, request, done) => this.member(member, request, (reply) => done(reply as BatchOutcome)),
      strong: (operation, done) => {
        const isRead = operation.kind === 'get';
        const request = isRead
          ? ({ kind: 'read', queries: [operation], consistency: 'read-index' } as const)
          : proposal(operation);
        this.control(request, (result) => {
          if (typeof result !== 'string') return done(result as Result);
          const code = result === 'no-reply' && !isRead ? 'TROUPE_DHT_OUTCOME_UNKNOWN' : 'TROUPE_DHT_UNAVAILABLE';
          done({ kind: 'failed', code, message: result });
        });
      },
    };
  }

  #ask<Reply>(node: NodeId, request: Node['Request'], done: (reply: Outcome<Reply>) => void): void {
    ask(this.world, node, request, TIMEOUT_TICKS, (outcome) => {
      if (outcome.kind === 'replied') done(outcome.reply as Reply);
      else done(outcome.kind === 'unreached' ? 'not-sent' : 'no-reply');
    });
  }
}
