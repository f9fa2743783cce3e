import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { createSystem } from 'troupe';
import { start } from 'troupe/workflow';
import { expect, it } from 'vitest';
import { suiteDirectory } from '../directories.ts';
import { checkOut, hasCommit } from './fixtures/releases.ts';
import { Collector, EVENTS, Races } from './fixtures/workflow-worker.ts';

const RELEASE = '2e47acb2';
const root = suiteDirectory();
const directory = join(root, 'workflows');

it.skipIf(!hasCommit(RELEASE))(
  'workflow: replays races as they ended, and a rollback blocks only new runs',
  { timeout: 180_000 },
  async () => {
    await using system = await createSystem();
    const open = () => start(system, { workflows: [Races, Collector], storage: { directory } });
    {
      await using workflows = await open();
      for (const id of ['plain', 'new']) await workflows.begin(Races, undefined, { id });
      for (const [name, value] of EVENTS) await workflows.send(Races, 'new', name, value);
    }
    using release = checkOut(RELEASE);
    const worker = join(release.path, 'test/compatibility/fixtures/workflow-worker.ts');
    const output = execFileSync(process.execPath, [worker, directory], { timeout: 120_000 });
    expect(JSON.parse(String(output))).toEqual(['waiting', 'completed', 'TROUPE_ENTITY_UNREADABLE']);

    await using workflows = await open();
    // The first list starts the repair of the index, and the later ones use it.
    for (let round = 0; round < 20; round++) {
      expect(await workflows.list({ status: 'completed' })).toMatchObject([{ id: 'plain' }]);
      expect(await workflows.list({ workflow: Races, status: 'waiting' })).toMatchObject([
        { id: 'new' },
        { id: 'old' },
      ]);
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
    for (const id of ['old', 'new']) await workflows.send(Races, id, 'end');
    await workflows.send(Races, 'old', 'go', 'go', { requestId: 'go' });
    expect([await workflows.result(Races, 'old'), await workflows.result(Races, 'new')]).toEqual([
      ['a1', 'b2'],
      ['a1', 'b1'],
    ]);
    for (const name of ['item', 'end']) await workflows.send(Collector, 'items', name, 2);
    expect(await workflows.result(Collector, 'items')).toEqual([1, 2]);
  },
);

it.skipIf(!hasCommit('4a16bb55'))(
  "workflow: release 0.3 continues all runs but those of defaults: '0.4'",
  { timeout: 180_000 },
  async () => {
    const options = { workflows: [Races, Collector], storage: { directory: join(root, 'defaults') } };
    for (const [id, defaults] of [
      ['plain', '0.2'],
      ['new', '0.4'],
    ] as const) {
      await using system = await createSystem({ defaults });
      await using workflows = await start(system, options);
      await workflows.begin(Races, undefined, { id });
      for (const [name, value] of EVENTS) await workflows.send(Races, id, name, value, { requestId: value });
    }
    using release = checkOut('4a16bb55');
    const worker = join(release.path, 'test/compatibility/fixtures/workflow-worker.ts');
    const output = execFileSync(process.execPath, [worker, options.storage.directory], { timeout: 120_000 });
    expect(JSON.parse(String(output))).toEqual(['waiting', 'completed', 'TROUPE_ENTITY_UNREADABLE']);

    await using system = await createSystem({ defaults: '0.4' });
    await using workflows = await start(system, options);
    for (const id of ['old', 'new']) await workflows.send(Races, id, 'end');
    const results = await Promise.all(['plain', 'old', 'new'].map((id) => workflows.result(Races, id)));
    expect(results).toEqual([
      ['a1', 'b2'],
      ['a1', 'b1'],
      ['b1', 'a1'],
    ]);
  },
);
