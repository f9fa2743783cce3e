/**
 * Troupe is measured as its users install it. What each thread loads is published as a few joined files, which start sooner and
 * which V8 compiles to less (`scripts/pack/`); the workspace runs the sources.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

const ROOT = join(import.meta.dirname, '../..');
/** Below the workspace, where all else is found; and always the same, as Node's compile cache knows files by their paths. */
const PROJECT = join(ROOT, 'dist', 'installed');

/** No file: one in TypeScript would have each thread load the stripper of types. */
const PRELOAD = `data:text/javascript,${encodeURIComponent(`
  import { registerHooks } from 'node:module';
  const parentURL = ${JSON.stringify(`${pathToFileURL(PROJECT)}/`)};
  registerHooks({
    resolve: (name, context, next) => next(name, name.startsWith('@troupe/') ? { ...context, parentURL } : context),
  });
`)}`;

let isInstalled = false;

/** A `Subject.preload`. The first call builds the runtime from the sources as they are, which takes a second. */
export function installedRuntime(): string {
  if (!isInstalled) execFileSync(process.execPath, [join(ROOT, 'scripts/pack/install-runtime.ts'), PROJECT]);
  isInstalled = true;
  return PRELOAD;
}
