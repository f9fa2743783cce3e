/** A state machine that only counts commands, so that the benchmark measures consensus and not a store. */
import type { StateMachine } from 'troupe/raft';
import { type Bench, timed } from '../harness/outcome.ts';
import { VALUE_BYTES } from './raft.ts';

const COMMAND = 'x'.repeat(VALUE_BYTES);

interface Tally {
  count: number;
}

export type TallyMachine = StateMachine<Tally, string, null, number, number>;

export const tallyMachine: TallyMachine = {
  create: () => ({ count: 0 }),
  apply: (state, _command) => ++state.count,
  query: ({ count }) => count,
  snapshot: ({ count }) => new Uint8Array(Float64Array.of(count).buffer),
  restore: (data) => ({ count: new Float64Array(data.slice().buffer)[0] as number }),
};

/**
 * Proposes commands with `outstanding` in flight. Each reply is the command's sequence number, so a run is verified by
 * comparing the sum of its replies with the expected sum.
 */
export function tallyBench(propose: (command: string) => Promise<number>, outstanding: number): Bench {
  let counted = 0;
  return {
    async run(count) {
      const before = counted;
      let proposed = 0;
      let places = 0;
      const one = async () => {
        while (proposed++ < count) {
          const place = await propose(COMMAND);
          places += place - before;
        }
      };
      counted += count;
      const work = () => Promise.all(Array.from({ length: outstanding }, one));
      const began = process.cpuUsage();
      const outcome = await timed(count, work, () => (places === (count * (count + 1)) / 2 ? count : 0));
      const { user, system } = process.cpuUsage(began);
      const name = `commit-memory-${outstanding}`;
      const figures = { [`${name}-cpu`]: (user + system) / count, [`${name}-resident`]: process.memoryUsage.rss() };
      return { ...outcome, figures };
    },
  };
}
