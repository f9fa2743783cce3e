/**
 * An actor that stopped permanently stays stopped after a restore, even if its remote supervisor had not been notified.
 */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { createSystem, type SystemSnapshot } from 'troupe';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { until } from '../until.ts';
import { Keeper } from './fixtures/keeper.ts';

/** The main node records its state while the keeper blocks n1. n1 records its state after the keeper has failed. */
async function whileItEnds(restart: 'temporary' | 'permanent'): Promise<SystemSnapshot> {
  await using system = await createSystem({ nodes: 1, logLevel: 'fatal' });
  const keeper = await system.spawn(Keeper, undefined, { node: 'n1', name: 'keeper', restart });
  const folder = testDirectory();
  const mayEnd = join(folder, 'may-end');
  keeper.tell.blockAndFail(mayEnd);
  await until(() => system.counters().get('n1')?.begun === 1);
  const taking = system.snapshot();
  await wait(20);
  await writeFile(mayEnd, '');
  return await taking;
}

it.each([
  ['temporary', false],
  ['permanent', true],
] as const)('a failed %s actor exists after the restore: %s', async (restart, isThere) => {
  const snapshot = await whileItEnds(restart);
  expect(snapshot.actors).toMatchObject([{ hasFailed: true }]);
  await using system = await createSystem({ nodes: 1, restore: snapshot, logLevel: 'fatal' });
  const restarted = () => system.counters().get('n1')?.restarted;
  await until(async () => ((await system.whereis('keeper')) !== undefined) === isThere);
  await until(() => restarted() === (isThere ? 1 : 0));
});
