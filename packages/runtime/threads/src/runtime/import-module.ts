/**
 * Loads modules so that they share this copy of Troupe.
 *
 * In a CommonJS project, tsx compiles every required ES module to CommonJS, including Troupe's own. `import()` would
 * load a second copy with its own registry of definitions, so a compiled copy loads everything with `require`.
 */

const requireFrom = (path: string): NodeJS.Require => process.getBuiltinModule('node:module').createRequire(path);

/** Whether this copy of Troupe was loaded as CommonJS. Test runners define `__filename` in ES modules too. */
export const isCommonJs: boolean =
  typeof __filename === 'string' && Object.hasOwn(requireFrom(process.execPath).cache, __filename);

/** Imports the module at a URL, and resolves with its exports. */
export async function importModule(url: string): Promise<unknown> {
  if (!isCommonJs || !url.startsWith('file:')) return import(url);
  try {
    return requireFrom(url)(process.getBuiltinModule('node:url').fileURLToPath(url));
  } catch (error) {
    if ((error as NodeJS.ErrnoException | null)?.code === 'ERR_REQUIRE_ASYNC_MODULE') return import(url);
    throw error;
  }
}
