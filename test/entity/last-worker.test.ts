/** Entities move to the main thread only if they have not ended the last worker, because there they would end the process. */
import { createSystem, type System } from 'troupe';
import { start } from 'troupe/entity';
import { expect, it } from 'vitest';
import { FaultyActor, FaultyEntity } from './fixtures/exits.ts';

const actor = (system: System) => system.spawn(FaultyActor, undefined, { node: 'n1' });
const entity = (system: System) => system.entity(FaultyEntity, 'a');

it.each<[string, string, (system: System) => Promise<unknown>]>([
  ["an actor's handler", 'main', async (system) => (await actor(system)).ask.exit()],
  ["an actor's callback", 'main', async (system) => (await actor(system)).ask.throwLater()],
  ["an entity's handler", 'TROUPE_NODE_DOWN', (system) => entity(system).ask.exit()],
  ["an entity's callback", 'TROUPE_NODE_DOWN', (system) => entity(system).ask.throwLater()],
  [
    "an entity's stream",
    'TROUPE_NODE_DOWN',
    (system) => entity(system).stream.exiting()[Symbol.asyncIterator]().next(),
  ],
])('after %s has ended the last worker, a call gets %s', async (_, expected, endWorker) => {
  await using system = await createSystem({
    nodes: [{ name: 'n1', restarts: 0 }],
    logLevel: 'fatal',
    askTimeout: 60_000,
  });
  await start(system, { entities: [FaultyEntity], storage: 'memory' });
  expect(await entity(system).ask.where()).toBe('n1');
  await expect(endWorker(system)).rejects.toThrow();
  const call = entity(system).ask.where();
  expect(await call.catch(({ code }) => code)).toBe(expected);
});
