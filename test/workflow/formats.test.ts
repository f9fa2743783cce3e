/** What release 0.7 would misread is stored only when no such process is in the cluster. */

import { Run } from '@troupe/workflow/internal';
import { unpack } from 'msgpackr';
import { expect, it, onTestFinished, vi } from 'vitest';
import { define, setUp } from './fixtures/kit.ts';

const HOUR = 3_600_000;

it.each([
  ['alone', 'alone', 4, 'cancelled'],
  ['beside release 0.7', 'beside release 0.7', 3, 'shipped'],
  ['beside release 0.7', 'alone', 3, 'shipped'],
])('a race of a chain that begins %s and ends %s has version %i', async (first, second, version, output) => {
  const mayUseFormat4 = vi.spyOn(Run.prototype, 'mayUseFormat4', 'get').mockReturnValue(first === 'alone');
  onTestFinished(() => mayUseFormat4.mockRestore());
  const kit = await setUp(
    define(async (flow) => {
      const order = flow.sleep(1).then(() => flow.sleep(HOUR).then(() => 'shipped'));
      return await flow.race([order, flow.waitFor('cancel')]);
    }),
  );
  await kit.begin();
  mayUseFormat4.mockReturnValue(second === 'alone');
  await kit.restart();
  await kit.workflows.send('W', 'r', 'cancel', 'cancelled');
  expect(await kit.result(HOUR)).toBe(output);
  const [record] = await kit.store.load([{ type: 'workflow:W', key: 'r' }]);
  expect(unpack(Buffer.from(record as Uint8Array))[2]).toBe(version);
});
