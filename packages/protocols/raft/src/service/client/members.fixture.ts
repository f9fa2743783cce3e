import { Members, type MembersHost } from './members.ts';
import type { RaftProposer } from './raft-group.ts';

/** A host on the global timers, which a test can replace with fake ones. */
export const globalTimers: MembersHost = {
  now: () => performance.now(),
  after(delay, fire) {
    const timer = setTimeout(fire, Math.min(delay, 2 ** 31 - 1));
    return () => clearTimeout(timer);
  },
  soon: (run) => void Promise.resolve().then(run),
  choose: () => 0,
  detached: (body) => body(),
  sleep: (delay) => new Promise((resolve) => setTimeout(resolve, delay)),
};

export const newMembers = (): Members => new Members(globalTimers);

export const close = (proposer: RaftProposer): Promise<void> =>
  new Promise((resolve) => proposer.close(new Error('over'), resolve));
