import { createSystem } from 'troupe';
import { expect, it } from 'vitest';
import { print } from './fixtures/wrapped-output.ts';

it('a task settles even if it has wrapped or corked stdout or stderr', async () => {
  await using system = await createSystem({ handleSigterm: false, compute: { threads: 1 } });
  for (const change of ['wraps write', 'corks'] as const)
    for (const name of ['stdout', 'stderr'] as const) expect(await system.compute(print, [change, name])).toBe(true);
});
