/** A simulated node: a DHT member beside a Raft member, below a host layer that connects them as the service does. */

import {
  type Beside,
  beside,
  type Core,
  type Effects,
  type Name,
  type NodeId,
  type Shape,
  stack,
  ticks,
} from '@troupe/protocol';
import { needsNoCopies } from '@troupe/protocol/internal';
import { type Raft, type RaftReply, type RaftRequest, raft } from '@troupe/raft';
import type { ControlCommand, ControlResult, Dht, DhtReply, DhtState, Ring } from '../index.ts';
import { type Losable, withDataLoss } from './data-loss.ts';
import type { Report } from './history.ts';

type Below = Beside<Losable, Raft>;

type Host = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[]; readonly ring: Ring };
  State: { readonly voters: readonly NodeId[]; readonly first: Ring };
  Message: ControlCommand;
  Timer: 'poll';
  Token: Name;
  /** The observer reads the clients' report from this request. */
  Request: Below['Request'] | { readonly side: 'observer'; readonly report: Report };
  Reply: DhtReply | RaftReply;
  Indication: Dht['Indication'];
  LowerRequest: Below['Request'];
  LowerReply: Below['Reply'];
  LowerIndication: Below['Indication'];
}>;

/** A ring whose proposer has crashed reaches the members by polling. */
const POLL_TICKS = ticks(125);
/** The token of the host's own requests to Raft. */
const OWN = 'own';

export function proposal(command: ControlCommand): RaftRequest {
  return { kind: 'propose', commands: [{ data: command, bytes: 1 }] };
}

/** Returns the control machine's result in a reply from Raft, if there is one. */
export function controlResultOf(reply: DhtReply | RaftReply): ControlResult | undefined {
  if (reply.kind === 'committed') return reply.results[0] as ControlResult;
  return reply.kind === 'read' ? (reply.answers[0] as ControlResult) : undefined;
}

const host: Core<Host> = {
  name: 'host',
  init: ({ nodes, ring }) => ({ voters: nodes, first: ring }),
  step(state, event, out) {
    switch (event.kind) {
      case 'start':
        return out.setTimer('poll', POLL_TICKS);
      case 'timeout':
        out.request(
          { side: 'right', request: { kind: 'read', queries: [{ kind: 'ring' }], consistency: 'stale' } },
          OWN,
        );
        return out.setTimer('poll', POLL_TICKS);
      case 'request':
        if (event.request.side !== 'observer') out.request(event.request, event.id ?? undefined);
        return;
      case 'message':
        return out.request({ side: 'right', request: proposal(event.message) }, OWN);
      case 'indication':
        if (event.indication.side !== 'left') return;
        if (event.indication.indication.kind === 'propose') propose(state, event.indication.indication.command, out);
        return out.indicate(event.indication.indication);
      case 'replied': {
        const result = controlResultOf(event.reply);
        if (result?.kind === 'ring') out.request({ side: 'left', request: result });
        if (event.token !== OWN) out.reply(event.token, event.reply);
        else if (result?.kind === 'failed') propose(state, { kind: 'create', ring: state.first }, out);
      }
    }
  },
};

/** Only the leader accepts the command. */
function propose({ voters }: Host['State'], command: ControlCommand, out: Effects<Host>): void {
  for (const voter of voters) out.send(voter, command);
}

export function nodeOf(member: Core<Dht>) {
  return stack(needsNoCopies(host), needsNoCopies(beside(withDataLoss(member), raft)));
}

export type Node = ReturnType<typeof nodeOf> extends Core<infer S> ? S : never;

export function memberOf(state: Node['State']): DhtState {
  return state.layers[1].left.member;
}
