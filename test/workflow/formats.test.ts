/** A turn that release 0.7 recorded is replayed as that release ran it. */

import { Execution } from '@troupe/workflow/internal';
import { unpack } from 'msgpackr';
import { expect, it, onTestFinished, vi } from 'vitest';
import { define, setUp } from './fixtures/kit.ts';

const HOUR = 3_600_000;

it.each([
  ['this release', 4, 'cancelled'],
  ['release 0.7', 3, 'shipped'],
])('a race of a chain that begins under %s has version %i', async (release, version, output) => {
  const markWholeRaces = vi.spyOn(Execution.prototype, 'markWholeRaces');
  onTestFinished(() => markWholeRaces.mockRestore());
  if (release === 'release 0.7') markWholeRaces.mockReturnValue(false);
  const kit = await setUp(
    define(async (flow) => {
      const order = flow.sleep(1).then(() => flow.sleep(HOUR).then(() => 'shipped'));
      return await flow.race([order, flow.waitFor('cancel')]);
    }),
  );
  await kit.begin();
  markWholeRaces.mockRestore();
  await kit.restart();
  await kit.workflows.send('W', 'r', 'cancel', 'cancelled');
  expect(await kit.result(HOUR)).toBe(output);
  const [record] = await kit.store.load([{ type: 'workflow:W', key: 'r' }]);
  expect(unpack(Buffer.from(record as Uint8Array))[2]).toBe(version);
});
