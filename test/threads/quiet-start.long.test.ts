/**
 * Loading a module in a handler is reported as a slow message, but only on a slow machine. So this test turns the time
 * limits off, and checks where modules are loaded.
 */
import { startEntities } from 'troupe/entity';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { ImportSpy } from './fixtures/import-spy.ts';
import { Visits } from './fixtures/visits.ts';
import { running } from './running.ts';

const HOUR = 3_600_000;

it('starts entities without a warning, and loads no module in a handler', async () => {
  const directory = testDirectory();
  await using stage = await running({ nodes: 1, slowMessage: HOUR, slowHandler: HOUR, askTimeout: HOUR });
  const spy = await stage.system.spawn(ImportSpy, undefined, { node: 'n1' });
  await spy.ask.start();

  await using _entities = await startEntities(stage.system, { entities: [Visits], storage: { directory } });
  expect(await stage.system.entity(Visits, 'home').ask.add()).toBe(1);

  const { loaded, inTurn } = await spy.ask.report();
  expect(loaded).toBeGreaterThan(0);
  expect(inTurn).toEqual([]);
  expect(stage.log.filter(({ level }) => ['warn', 'error', 'fatal'].includes(level))).toEqual([]);
}, 60_000);
