/**
 * Makes the benchmarks use Troupe as it is published. The runtime is bundled into a few files (see `scripts/pack/`),
 * which start faster and compile to less code than the workspace sources.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

const ROOT = join(import.meta.dirname, '../..');
const INSTALLER = 'scripts/pack/install-runtime.ts';

const preloads = new Map<string, string>();

/** A `Subject.preload`. The first call builds the runtime from the current sources. */
export const installedRuntime = (): string => runtimeOf(ROOT);

/** Returns a preload that takes Troupe from the workspace at `root`. The first call builds its runtime. */
export function runtimeOf(root: string): string {
  const preload = preloads.get(root) ?? install(root);
  preloads.set(root, preload);
  return preload;
}

/**
 * Builds the main entry point of the self-contained `troupe` package, and installs it in a project's folder.
 *
 * @param options.service Another entry point to build, such as `raft`.
 * @param options.root The workspace to build, if it is not this one.
 */
export function installStandalone(project: string, options: { service?: string; root?: string } = {}): void {
  const flags = Object.entries(options).map(([name, value]) => `--${name}=${value}`);
  execFileSync(process.execPath, [join(ROOT, INSTALLER), '--standalone', ...flags, project]);
}

function install(root: string): string {
  // Inside the workspace, so that other dependencies resolve. The path is fixed because Node's compile cache is keyed
  // by path.
  const project = join(root, 'dist', 'installed');
  execFileSync(process.execPath, [join(root, INSTALLER), project]);
  // A data URL, because a TypeScript file would make every thread load the type stripper.
  return `data:text/javascript,${encodeURIComponent(`
    import { registerHooks } from 'node:module';
    const parentURL = ${JSON.stringify(`${pathToFileURL(project)}/`)};
    registerHooks({
      resolve: (name, context, next) => next(name, /^@?troupe(\\/|$)/.test(name) ? { ...context, parentURL } : context),
    });
  `)}`;
}
