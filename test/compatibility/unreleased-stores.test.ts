/** No release has samples of the newest formats yet. This checkout records and opens them, so they are ready to be pinned. */
import { spawnSync } from 'node:child_process';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { quietSystem } from './fixtures/services.ts';
import { ALL_STORES, STORES_SINCE, UNRELEASED_STORES } from './fixtures/stores/catalogue.ts';

const SAMPLES = Object.entries(UNRELEASED_STORES).flatMap(([name, store]) =>
  store.forms.map((form) => [name, form, store] as const),
);

it('gives each store its own name, because the recorder keeps a sample that exists', () => {
  const names = [...Object.values(STORES_SINCE), UNRELEASED_STORES].flatMap(Object.keys);
  expect(names).toEqual(Object.keys(ALL_STORES));
});

it.each(SAMPLES)('records and opens %s (%s)', { timeout: 120_000 }, async (name, form, store) => {
  using sample = mkdtempDisposableSync(join(tmpdir(), 'sample-'));
  const directory = join(sample.path, 'data');
  const recorder = join(import.meta.dirname, 'record/store.ts');
  const { status, signal, stderr } = spawnSync(process.execPath, [recorder, name, directory, form], {
    encoding: 'utf8',
  });
  expect(signal ?? status, stderr).toBe(form === 'closed' ? 0 : 'SIGKILL');
  await using system = await quietSystem();
  const restore = form === 'killed' || form === 'closed' ? {} : { restore: join(sample.path, 'backup') };
  await store.check(await store.start(system, { directory, ...restore }), system);
});
