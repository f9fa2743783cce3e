import { type Bench, timed } from '../harness/outcome.ts';
import { cost, type Workload } from './workload.ts';

export const STATE_VALUES = 1_000;
export const VALUE_BYTES = 10_000;

/** The longest write during a change of members, against that during an ordinary pause of the same group. */
export const MEMBER_CHANGE: Workload = {
  name: 'member-change',
  about: `The longest write while a member is added and removed, with one write in flight and ${(STATE_VALUES * VALUE_BYTES) / 1e6} MB on disk. The ordinary pause is a checkpoint on PBFT, and an election on Paxos.`,
  results: [cost('member-change', 'ms'), cost('member-change-ordinary', 'ms')],
  count: 1,
  fixed: true,
  samplesMax: 3,
  isSlow: true,
};

export interface ChangingGroup {
  /** Resolves with the number of writes so far. */
  write(): Promise<number>;
  change(): Promise<void>;
  /** Causes a checkpoint or an election, or waits for one. */
  pause(): Promise<void>;
  close(): Promise<void>;
}

export function memberChangeBench({ write, change, pause, close }: ChangingGroup): Bench {
  let isConsecutive = true;
  async function longestWriteDuring(event: () => Promise<void>): Promise<number> {
    let previous = await write();
    let isOver = false;
    let longest = 0;
    const writeAll = async (): Promise<void> => {
      while (!isOver) {
        const started = performance.now();
        isConsecutive = (await write()) === ++previous && isConsecutive;
        longest = Math.max(longest, performance.now() - started);
      }
    };
    await Promise.all([writeAll(), event().finally(() => (isOver = true))]);
    return longest;
  }
  return {
    close,
    async run(count) {
      const figures: Record<string, number> = {};
      const work = async (): Promise<void> => {
        figures['member-change-ordinary'] = await longestWriteDuring(pause);
        figures['member-change'] = await longestWriteDuring(change);
      };
      return { ...(await timed(count, work, () => (isConsecutive ? count : 0))), figures };
    },
  };
}
