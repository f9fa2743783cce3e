import { testSystem } from '@troupe/actors/testkit';
import { attach } from '@troupe/raft/service';
import { expect, it } from 'vitest';
import { defineSaga, start, steps } from './index.ts';
import { SagaLogMachine } from './replicated-log.ts';

const calls: string[] = [];

/** During its first step, a rival takes over the log. */
export const Overtaken = defineSaga(
  import.meta,
  'Overtaken',
  steps()
    .step('first', {
      async action({ ctx, epoch }) {
        calls.push(`first in epoch ${epoch}`);
        const log = await attach(ctx, { machine: SagaLogMachine, name: 'saga:Overtaken' });
        await log.propose({ kind: 'claim', holder: 'main', isRestart: true, lease: 1_000 });
      },
    })
    .step('second', { action: ({ epoch }) => calls.push(`second in epoch ${epoch}`) }),
);

it('a fenced orchestrator advances no saga, and stores its result when it takes over again', async () => {
  await using system = testSystem();
  const starting = start(system, { saga: Overtaken, nodes: ['main'], storage: 'memory' });
  await system.advance(5_000);
  const outcome = (await starting).run();
  await system.advance(20_000);
  expect([(await outcome).status, calls]).toEqual(['completed', ['first in epoch 1', 'second in epoch 3']]);
});
