import { type Bench, timed } from '../harness/outcome.ts';
import { rate, type Workload } from './workload.ts';

export const IN_FLIGHT = 64;
export const STEPS = ['reserve', 'charge', 'ship'] as const;

export const POLLING_RUNS = 8;

/** Durable workflows. */
export const WORKFLOW: readonly Workload[] = [
  {
    name: 'three-steps-64',
    about:
      'Workflows of three steps that each add one to a number, with 64 in flight. The start, each step and the output are synced to disk. A run counts when its caller has the right output.',
    results: [rate('three-steps-64', 'runs/s')],
    count: 50_000,
    warmsAfter: 2_000,
  },
  {
    name: 'poll-5000',
    about:
      'Eight runs with 5,000 entries in their history sleep for 1.5 s, which passivates them, and then each take a step. The time counts from the common end of the sleeps until the last step has been synced to disk and run.',
    results: [rate('poll-5000', 'steps/s')],
    count: 3 * POLLING_RUNS,
    fixed: true,
    isSlow: true,
  },
];

/** @param run Starts a run with this id and input, and resolves with its output. */
export function threeSteps(run: (id: string, input: number) => Promise<number>, close: () => Promise<void>): Bench {
  let next = 0;
  return {
    run(count) {
      const end = next + count;
      let correct = 0;
      const client = async (): Promise<void> => {
        while (next < end) {
          const input = next++;
          if ((await run(`run-${input}`, input)) === input + STEPS.length) correct++;
        }
      };
      return timed(
        count,
        () => Promise.all(Array.from({ length: IN_FLIGHT }, client)),
        () => correct,
      );
    },
    close,
  };
}
