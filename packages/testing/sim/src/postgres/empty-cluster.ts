/** Caches the result of `initdb`, which takes most of PGlite's start-up time, in `node_modules/.cache`. */
import { randomUUID } from 'node:crypto';
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { findPackageJSON } from 'node:module';
import { dirname, join } from 'node:path';
import type { PGlite } from '@electric-sql/pglite';

/** Returns an archive of a new data directory. */
export async function emptyCluster(pglite: typeof PGlite): Promise<Blob> {
  const manifest = findPackageJSON('@electric-sql/pglite', import.meta.url) as string;
  const { version } = JSON.parse(await readFile(manifest, 'utf8'));
  const path = join(dirname(manifest), '../../.cache/troupe', `pglite-${version}.tar`);
  const cached = await readFile(path).catch(() => undefined);
  if (cached !== undefined) return new Blob([cached]);
  // Each run copies the log segment that it writes to.
  await using database = await pglite.create({ initDbStartParams: ['--wal-segsize=1'] });
  const archive = await database.dumpDataDir('none');
  try {
    const partial = `${path}.${randomUUID()}`;
    await mkdir(dirname(path), { recursive: true });
    await writeFile(partial, await archive.bytes(), { flush: true });
    await rename(partial, path);
  } catch {
    // A read-only installation only starts more slowly.
  }
  return archive;
}
