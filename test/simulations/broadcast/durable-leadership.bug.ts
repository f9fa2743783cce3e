import { type DurableLeadership, durableLeadership } from '@troupe/broadcast';
import type { Core, NodeId } from '@troupe/protocol';
import { mutate } from '@troupe/protocol/testing';
import type { InjectedBug } from '@troupe/sim';
import { withoutSync } from './ledger.bug.ts';

type Bug = InjectedBug<DurableLeadership, Map<NodeId, NodeId>>;

export const bugs: readonly Bug[] = [
  bug('epoch-before-sync', 'an epoch is announced before it is durable', withoutSync(durableLeadership())),
  bug(
    'epochs-ignored',
    'the first member leads again after each of its restarts',
    mutate(durableLeadership(), { out: (out) => ({ send: (to) => out.send(to, { epoch: 1 }) }) }),
  ),
];

function bug(id: string, what: string, core: Core<DurableLeadership>): Bug {
  return { id, what, inject: (simulation) => ({ ...simulation, core }) };
}
