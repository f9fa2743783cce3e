/** Injected bugs in the Chang-Roberts algorithm. Each changes one decision. */
import type { InjectedBug } from 'troupe/sim';
import { CHANG_ROBERTS, type Decisions, type Election, leaderElection } from './chang-roberts.ts';
import type { Elections } from './simulation.ts';

type Bug = InjectedBug<Election, Elections>;

export const bugs: readonly Bug[] = [
  bug('careless-participant', 'a participant forwards every candidate, even a smaller one', {
    judge: (candidate, state) =>
      candidate !== state.self && state.isParticipant ? 'pass on' : CHANG_ROBERTS.judge(candidate, state),
  }),
  bug('shy-bystander', 'a non-participant forwards a smaller candidate instead of nominating itself', {
    judge(candidate, state) {
      const verdict = CHANG_ROBERTS.judge(candidate, state);
      return verdict === 'put forward' ? 'pass on' : verdict;
    },
  }),
  bug('swallowed-whole', 'a non-participant drops a smaller candidate without nominating itself', {
    judge(candidate, state) {
      const verdict = CHANG_ROBERTS.judge(candidate, state);
      return verdict === 'put forward' ? 'swallow' : verdict;
    },
  }),
  bug('quiet-followers', 'the announcement of the leader is not forwarded', {
    announces: () => false,
  }),
];

function bug(id: string, what: string, wrong: Partial<Decisions>): Bug {
  const core = leaderElection({ ...CHANG_ROBERTS, ...wrong });
  return { id, what, inject: (simulation) => ({ ...simulation, core }) };
}
