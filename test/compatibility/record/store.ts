/** `node store.ts NAME DIRECTORY FORM|marker` writes one sample of `../fixtures/stores`, and sends itself SIGKILL unless the form is `closed`. */
import { globSync, mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { startPostgres } from '../../entity/postgres.fixture.ts';
import { quietSystem } from '../fixtures/services.ts';
import { mode } from '../fixtures/stores/definitions.ts';
import { type Interrupted, MARKERS } from '../fixtures/stores/markers.ts';
import type { Store } from '../fixtures/stores/stores.ts';
import { dumpPostgres } from './postgres-dump.ts';

const [name = '', directory = '', form] = process.argv.slice(2);
// Some definitions read this while they load.
mode.isRecording = true;
const { ALL_STORES } = await import('../fixtures/stores/catalogue.ts');
const store = ALL_STORES[name] as Store;
const system = await quietSystem();

async function write(storage: object) {
  const handle = await store.start(system, storage as never);
  await store.write(handle, system);
  return handle;
}

if (form === 'marker') {
  const { paths, begin } = MARKERS[name] as Interrupted;
  void begin(system, directory).then(() => Promise.reject(new Error('The operation was not killed. Record again.')));
  while (paths.some((path) => globSync(join(directory, path)).length === 0)) await setImmediate();
} else if (form === 'killed') await write({ directory, create: true });
else if (form === 'closed') {
  await write({ directory, create: true });
  await system[Symbol.asyncDispose]();
  process.exit();
} else if (form === 'postgres') {
  await using server = await startPostgres();
  await write({ postgres: { connectionString: server.connectionString } });
  dumpPostgres(server.connectionString, directory);
} else {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'original-'));
  const restore = join(directory, '../backup');
  await (await write({ directory: scratch.path, create: true })).backup(restore);
  if (form === 'restored') await store.start(await quietSystem(), { directory, restore });
}
process.kill(process.pid, 'SIGKILL');
