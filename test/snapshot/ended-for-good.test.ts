/** What had ended for good stays so in a restored system, also where its supervisor, on another node, was yet to hear of it. */

import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { createSystem, type SystemSnapshot } from 'troupe';
import { expect, it } from 'vitest';
import { until } from '../until.ts';
import { Keeper } from './fixtures/keeper.ts';

/** Home records itself while the keeper blocks its node, which does so after the keeper's end. */
async function whileItEnds(restart: 'temporary' | 'permanent'): Promise<SystemSnapshot> {
  await using system = await createSystem({ nodes: 1, logLevel: 'fatal' });
  const keeper = await system.spawn(Keeper, undefined, { node: 'n1', name: 'keeper', restart });
  await using folder = await mkdtempDisposable(join(tmpdir(), 'ended-for-good-'));
  const mayEnd = join(folder.path, 'may-end');
  keeper.tell.blockUntil(mayEnd);
  keeper.tell.fail();
  await until(() => system.counters().get('n1')?.begun === 1);
  const taking = system.snapshot();
  await wait(20);
  await writeFile(mayEnd, '');
  return await taking;
}

it.each([
  ['temporary', false],
  ['permanent', true],
] as const)('a %s actor that had failed is there again: %s', async (restart, isThere) => {
  const snapshot = await whileItEnds(restart);
  expect(snapshot.actors).toMatchObject([{ hasFailed: true }]);
  await using system = await createSystem({ nodes: 1, restore: snapshot, logLevel: 'fatal' });
  const restarted = () => system.counters().get('n1')?.restarted;
  await until(async () => ((await system.whereis('keeper')) !== undefined) === isThere);
  await until(() => restarted() === (isThere ? 1 : 0));
});
