/** A test core that passes a token around a ring. Exactly one token exists, either at a node or in flight. */
import { type Core, type NodeId, type Shape, sortedIds, type Ticks } from '@troupe/protocol';
import { TestNetwork } from '@troupe/protocol/testing';
import { type GlobalSnapshot, messagesInFlight } from './global-snapshot.ts';
import type { SnapshotReply } from './state.ts';
import { withSnapshots } from './with-snapshots.ts';

export type Passing = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] };
  State: { readonly next: NodeId; tokens: number; rounds: number };
  Message: { readonly kind: 'token' };
  Timer: 'pass';
}>;

export const passing: Core<Passing> = {
  name: 'passing',
  init({ self, nodes }) {
    const all = sortedIds(nodes);
    const at = all.indexOf(self);
    return { next: all[(at + 1) % all.length] as NodeId, tokens: at === 0 ? 1 : 0, rounds: 0 };
  },
  step(state, event, out) {
    if (event.kind === 'message') state.tokens++;
    if (event.kind === 'timeout' && state.tokens > 0) {
      state.tokens--;
      state.rounds++;
      out.send(state.next, { kind: 'token' });
    }
    if (event.kind === 'start' || event.kind === 'timeout') out.setTimer('pass', (1 + out.choose('wait', 5)) as Ticks);
  },
};

export const core = withSnapshots(passing);
export const TAKE = { kind: 'take-global-snapshot' } as const;
export type Taken = GlobalSnapshot<Passing['State'], Passing['Message']>;

type Options = Parameters<typeof core.init>[0];
type Reply = SnapshotReply<Passing['State'], Passing['Message']>;

export function network(seed: number, more: Partial<Options> = {}, nodes = 4, delayMax = 1) {
  return new TestNetwork(core, {
    seed,
    nodes,
    faults: { delayMax },
    options: (self, all) => ({ self, nodes: all, ...more }),
    record: true,
  });
}

export const repliesOf = ({ log }: ReturnType<typeof network>): Reply[] =>
  log.flatMap((entry) => (entry.kind === 'reply' ? [entry.reply as Reply] : []));

export const takenBy = (system: ReturnType<typeof network>): Taken[] =>
  repliesOf(system).flatMap((reply) => (reply.kind === 'global-snapshot' ? [reply.snapshot] : []));

export const tokensIn = (snapshot: Taken): number =>
  snapshot.parts.reduce((sum, { core: { state } }) => sum + state.tokens, 0) + messagesInFlight(snapshot).length;
