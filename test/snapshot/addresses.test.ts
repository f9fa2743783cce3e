/** A ref in a restored state points to its original actor or to none, never to an actor that was spawned later. */

import { createSystem, type RefOf, type SystemSnapshot } from 'troupe';
import { expect, it } from 'vitest';
import { Keeper } from './fixtures/keeper.ts';

/**
 * Takes a snapshot of a keeper with a ref to a dead actor on n1. Either that actor was stopped or n1 is permanently
 * down.
 */
async function withRefToEnded(hasNodeEnded: boolean): Promise<SystemSnapshot> {
  await using system = await createSystem({ nodes: [{ name: 'n1', restarts: 0 }], logLevel: 'fatal' });
  const keeper = await system.spawn(Keeper, undefined, { node: 'main', name: 'keeper' });
  const ended = await system.spawn(Keeper, undefined, { node: 'n1', restart: 'temporary' });
  keeper.tell.know(ended as never);
  await keeper.ask.items();
  await (hasNodeEnded ? system.kill('n1') : system.stop(ended));
  return await system.snapshot({ whenIdle: true });
}

it.each([
  ['whose node was permanently down', true],
  ['whose node is restarted after the restore', false],
])('a ref to a stopped actor %s does not reach a later actor', async (_, hasNodeEnded) => {
  const snapshot = await withRefToEnded(hasNodeEnded);
  await using system = await createSystem({ nodes: 1, restore: snapshot, logLevel: 'fatal' });
  if (!hasNodeEnded) {
    await system.kill('n1');
    await system.whenUp('n1');
  }
  const later = await system.spawn(Keeper, undefined, { node: 'n1' });
  const keeper = (await system.whereis('keeper')) as RefOf<typeof Keeper>;
  await keeper.ask.tellOther('for who has ended');
  expect(await later.ask.items()).toEqual([]);
});
