/** Records a system snapshot with the outline of a large actor. `../system-snapshots.test.ts` restores it. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { encodeSnapshot } from 'troupe/snapshot';
import { Clerk, Library } from '../fixtures/large-actor.ts';
import { quietSystem } from '../fixtures/services.ts';

export async function recordLargeActor(directory: string): Promise<void> {
  await using system = await quietSystem();
  const library = await system.spawn(Library, undefined, { name: 'library' });
  await library.ask.hire(await system.spawn(Clerk));
  await library.ask.lend();
  writeFileSync(join(directory, 'snapshot'), encodeSnapshot(await system.snapshot({ whenIdle: true })));
}
