/**
 * Makes the benchmarks use Troupe as it is published. The runtime is bundled into a few files (see `scripts/pack/`),
 * which start faster and compile to less code than the workspace sources.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

const ROOT = join(import.meta.dirname, '../..');
const INSTALLER = join(ROOT, 'scripts/pack/install-runtime.ts');
/**
 * Inside the workspace, so that other dependencies resolve. The path is fixed because Node's compile cache is keyed by
 * path.
 */
const PROJECT = join(ROOT, 'dist', 'installed');

/** A data URL, because a TypeScript file would make every thread load the type stripper. */
const PRELOAD = `data:text/javascript,${encodeURIComponent(`
  import { registerHooks } from 'node:module';
  const parentURL = ${JSON.stringify(`${pathToFileURL(PROJECT)}/`)};
  registerHooks({
    resolve: (name, context, next) => next(name, name.startsWith('@troupe/') ? { ...context, parentURL } : context),
  });
`)}`;

let isInstalled = false;

/** A `Subject.preload`. The first call builds the runtime from the current sources. */
export function installedRuntime(): string {
  if (!isInstalled) execFileSync(process.execPath, [INSTALLER, PROJECT]);
  isInstalled = true;
  return PRELOAD;
}

/** Builds the main entry point of the self-contained `troupe` package, and installs it in a project's folder. */
export function installStandalone(project: string): void {
  execFileSync(process.execPath, [INSTALLER, '--standalone', project]);
}
