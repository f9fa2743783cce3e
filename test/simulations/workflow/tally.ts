/** A run that collects numbers through races and several generations, and the client that sends them and reads its progress. */

import { defineWorkflow, type Workflow } from '@troupe/workflow';
import { CURRENT_RULES } from '../../../packages/applications/workflow/src/run-rules.ts';
import { insist, operate, type World } from './client.ts';

interface Input {
  readonly numbers: readonly number[];
  readonly usesFlowRace: boolean;
}

const BURSTS = 3;
const SENDS = 8;
const PER_GENERATION = 10;

export const Tally: Workflow<Input, number[]> = defineWorkflow(import.meta, 'Tally', async (flow, input: Input) => {
  const numbers = [...input.numbers];
  for (let round = 0; numbers.length < BURSTS * SENDS; round++) {
    if (numbers.length === input.numbers.length + PER_GENERATION)
      return await flow.continueAsNew({ ...input, numbers });
    const members = [
      flow.waitFor<number>('even'),
      flow.waitFor<number>('odd').then(Number),
      flow.sleep(1_000 * (1 + round)),
    ];
    const number = await (input.usesFlowRace ? flow.race(members) : Promise.race(members));
    if (typeof number === 'number') numbers.push(number);
    flow.setProgress(numbers);
    // Events arrive during this step, while the losers of the race are left over.
    if (round === 7) await flow.step('pause', ({ ctx }) => ctx.sleep(800));
  }
  return numbers;
});

export async function count(world: World): Promise<void> {
  const { sent, progress, rules } = world.observed;
  // Only stored runs may use `Promise.race` over waits.
  const usesFlowRace = world.choose('flow.race', 2) === 1 || rules.includes(CURRENT_RULES);
  const begin = { input: { numbers: [], usesFlowRace } };
  const send = async (number: number): Promise<void> => {
    const options = { begin, requestId: String(number >> 1) };
    await insist(world, `send ${number}`, ({ workflows }) =>
      workflows.send(Tally, 'tally', number % 2 ? 'odd' : 'even', number, options),
    );
    sent.push(number);
    world.completed();
  };
  const read = (): Promise<boolean> =>
    operate(world, 'read the progress', async ({ workflows }) =>
      progress.push(((await workflows.get(Tally, 'tally'))?.progress ?? []) as number[]),
    );
  for (let burst = 0; burst < BURSTS; burst++) {
    await world.sleep(world.choose('burst after', 1_500));
    await Promise.all(Array.from({ length: SENDS }, (_, at) => send(burst * SENDS + at).then(read)));
  }
}
