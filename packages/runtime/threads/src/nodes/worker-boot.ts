/**
 * The first module of a worker node. It speeds up the start, since every thread evaluates all modules again.
 *
 * It enables the Node.js compile cache before the first file loads, which saves compiling and type stripping. It is a
 * data URL because a TypeScript file would itself need the type stripper.
 *
 * Much of the remaining time goes to module resolution, so a hook resolves imports among Troupe's own files without
 * touching the file system. In an installed package, the hook is removed before the application's modules load. The
 * TypeScript sources keep it, because each service consists of many more files.
 */

import { flagHolders, GUARD_INSTANCES } from '../runtime/generic-wrappers.ts';
import { isCommonJs } from '../runtime/import-module.ts';

/** The part of `workerData` that `BOOT` reads. */
export interface BootData {
  /** The URL of the module to run. */
  readonly entry: string;
  /** See `import-module.ts`. */
  readonly isCommonJs: boolean;
  readonly flagHolders: Int32Array;
}

/** Returns the data for a thread that runs the module at `entry`. */
export const bootData = (entry: string): BootData => ({ entry, isCommonJs, flagHolders });

const SOURCE = `
const module = process.getBuiltinModule('node:module');
const { entry, isCommonJs, flagHolders } = process.getBuiltinModule('node:worker_threads').workerData;
(${GUARD_INSTANCES})(flagHolders);
module.enableCompileCache();
const own = new URL(entry.endsWith('.ts') ? '../../../../' : '../../../', entry).href;
const packages = new Map();
const hooks = isCommonJs ? undefined : module.registerHooks?.({
  resolve(specifier, context, next) {
    const { parentURL } = context;
    if (!parentURL?.startsWith(own) || parentURL.includes('/node_modules/', own.length)) return next(specifier, context);
    if (specifier.startsWith('@troupe/')) {
      if (!packages.has(specifier)) packages.set(specifier, { ...next(specifier, context), shortCircuit: true });
      return packages.get(specifier);
    }
    if (!specifier.startsWith('.')) return next(specifier, context);
    const url = new URL(specifier, parentURL).href;
    if (url.endsWith('.ts')) return { url, format: 'module-typescript', shortCircuit: true };
    return url.endsWith('.js') ? { url, format: 'module', shortCircuit: true } : next(specifier, context);
  },
});
await (isCommonJs ? module.createRequire(entry)(process.getBuiltinModule('node:url').fileURLToPath(entry)) : import(entry));
if (!entry.endsWith('.ts')) hooks?.deregister();
`;

/** The module to pass to `new Worker`, with `bootData` in its `workerData`. */
export const BOOT: URL = new URL(`data:text/javascript;base64,${btoa(SOURCE)}`);
