/** Injected bugs, which `members` must find. Each removes one safeguard of a member change. */
import { type MutationBug, mutationBug } from '../../mutations.ts';

export const bugs: readonly MutationBug[] = [
  mutationBug('unretired-store', 'a replacement discards a store that the quorum still needs', {
    'replication/src/epochs/epoch-group.ts': ['!(await this.#mayDiscard(change, current, id, standing))', 'false'],
  }),
  mutationBug('snapshot-without-members', 'a Paxos member ignores the members in a log snapshot', {
    'paxos/src/core/multi/learner.ts': ['snapshot.members !== undefined', 'false'],
  }),
];
