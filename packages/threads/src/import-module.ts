/**
 * Loads modules so that they share this copy of Troupe.
 *
 * In a CommonJS project, tsx compiles every required ES module to CommonJS, including Troupe's own. `import()` would
 * load a second copy with its own registry of definitions, so a compiled copy loads everything with `require`.
 */

import * as module from 'node:module';
import { fileURLToPath } from 'node:url';

/** Whether this copy of Troupe was loaded as CommonJS. Test runners define `__filename` in ES modules too. */
export const isCommonJs: boolean =
  typeof __filename === 'string' && Object.hasOwn(module.createRequire(process.execPath).cache, __filename);

/** Imports the module at a URL, and resolves with its exports. */
export async function importModule(url: string): Promise<unknown> {
  if (!isCommonJs || !url.startsWith('file:')) return import(url);
  try {
    return module.createRequire(url)(fileURLToPath(url));
  } catch (error) {
    if ((error as NodeJS.ErrnoException | null)?.code === 'ERR_REQUIRE_ASYNC_MODULE') return import(url);
    throw error;
  }
}
