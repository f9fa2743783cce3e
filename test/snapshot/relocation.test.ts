import { createSystem, defineActor } from 'troupe';
import { relocateSnapshot } from 'troupe/snapshot';
import { expect, it } from 'vitest';

export const Box = defineActor(import.meta, 'Box', { init: () => ({}), on: {} });

it('relocates the receptionist keys of definitions, and keeps other keys', async () => {
  await using system = await createSystem();
  await system.spawn(Box, undefined, { offer: true });
  await system.spawn(Box, undefined, { offer: 'room#1' });
  const moved = relocateSnapshot(await system.snapshot({ whenIdle: true }), () => 'file:///app/box.js');
  expect(moved.actors.flatMap(({ offers }) => offers).sort()).toEqual(['file:///app/box.js#Box', 'room#1']);
  await using restored = await createSystem({
    restore: relocateSnapshot(moved, () => import.meta.url),
  });
  expect(await restored.find(Box)).toHaveLength(1);
});
