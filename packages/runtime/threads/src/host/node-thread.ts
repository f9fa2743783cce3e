/**
 * Marks a thread as belonging to a node, so that a program which the node imports by mistake cannot create a second
 * system there. The `createSystem` call fails, and so does the spawn that imported the module.
 *
 * That rejection is often unhandled, as with a top-level `main()` call. It does not crash the node.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { clearTimeout, setImmediate, setTimeout } from 'node:timers';
import { TroupeError } from '@troupe/protocol';
import { threadError } from '../errors.ts';
import { flushCompileCacheSoon } from '../runtime/compile-cache.ts';
import { importModule } from '../runtime/import-module.ts';

interface NodeThread {
  readonly name: string;
  /** The errors of the `createSystem` calls rejected so far. */
  readonly refused: TroupeError[];
  /** Identifies the import that is running, so that concurrent imports are not blamed for each other's calls. */
  readonly loading: AsyncLocalStorage<Load>;
}

/** An import in progress, including its dependencies. */
interface Load {
  /** The error of its rejected `createSystem` call, if any. */
  refused: unknown;
}

// A registered symbol, because one thread may load two copies of this module.
const NODE_THREAD: unique symbol = Symbol.for('troupe.node-thread') as never;
const thread = (): NodeThread | undefined => (globalThis as { [NODE_THREAD]?: NodeThread })[NODE_THREAD];

/** @param blameActor Attributes an unhandled rejection to an actor or an earlier task, and returns whether it could. */
export function becomeNodeThread(name: string, blameActor: (reason: unknown) => boolean = () => false): void {
  const refused: TroupeError[] = [];
  (globalThis as { [NODE_THREAD]?: NodeThread })[NODE_THREAD] = {
    name,
    refused,
    loading: new AsyncLocalStorage(),
  };
  process.on('unhandledRejection', (reason) => {
    if (refused.includes(reason as TroupeError)) return;
    // Keep the default behavior of crashing the thread, unless an actor takes the failure or the user has a listener.
    if (process.listenerCount('unhandledRejection') === 1 && !blameActor(reason)) throw reason;
  });
  // If a user's exit listener throws, `process.exit` throws too and only the calling actor fails. The thread would keep
  // running, although Node.js no longer runs `nextTick` callbacks in it. A second call skips the listeners.
  process.on('exit', () => setImmediate(() => process.exit()));
}

/**
 * Checks that the calling thread is not a worker node or compute thread of a running system.
 *
 * @throws TROUPE_SYSTEM_IN_NODE if it is.
 */
export function mustNotBeNode(): void {
  const node = thread();
  if (node === undefined) return;
  const error = threadError(
    'TROUPE_SYSTEM_IN_NODE',
    `Cannot call createSystem on node ${node.name} of a running system. A module that defines actors also creates a system when it is imported. Move the actors to a separate module, or call createSystem only if isMainThread is true.`,
    { node: node.name },
  );
  node.refused.push(error);
  const load = node.loading.getStore();
  if (load !== undefined) load.refused = error;
  throw error;
}

/** URL schemes that carry inline code or name built-in modules. An actor definition never comes from these. */
const NO_MODULES: ReadonlySet<string> = new Set(['data:', 'node:', 'javascript:']);

/** The timeout for importing a module and its dependencies, in milliseconds. */
export const LOAD_TIMEOUT = 30_000;

/**
 * Imports a user module, whose URL may come from another node.
 *
 * @throws (rejects with) TROUPE_MODULE_LOAD, TROUPE_SYSTEM_IN_NODE, or any error that the module throws.
 */
export async function loadModule(url: string, limit = LOAD_TIMEOUT): Promise<unknown> {
  if (!URL.canParse(url) || NO_MODULES.has(new URL(url).protocol)) {
    throw new TroupeError(
      'TROUPE_MODULE_LOAD',
      `Cannot load ${JSON.stringify(url.slice(0, 100))}: it is not the URL of a module that can define actors. Pass import.meta to the definition.`,
      { data: { url: url.slice(0, 1_000) } },
    );
  }
  const node = thread();
  if (node === undefined) return importInTime(url, limit);
  const load: Load = { refused: undefined };
  try {
    const module = await node.loading.run(load, () => importInTime(url, limit));
    flushCompileCacheSoon();
    if (load.refused === undefined) return module;
  } catch (error) {
    // A module that failed earlier throws the same error on every import.
    if (node.refused.includes(error as TroupeError)) load.refused = error;
    if (load.refused === undefined) throw error;
  }
  throw threadError(
    'TROUPE_SYSTEM_IN_NODE',
    `Module ${url} called createSystem when node ${node.name} imported it. Move the actors to a separate module, or call createSystem only if isMainThread is true. If the program is bundled, use the plugin in 'troupe/bundler'.`,
    { url, node: node.name },
    load.refused,
  );
}

/** Imports with a timeout, because a top-level await may never finish. */
function importInTime(url: string, limit: number): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const late = (): void =>
      reject(
        new TroupeError(
          'TROUPE_MODULE_LOAD',
          `Module ${url} did not load within ${limit} ms. A top-level await in it or in one of its imports has not finished. Move that await into hooks.started or into the task.`,
          { data: { url, limit } },
        ),
      );
    const timer = setTimeout(late, limit);
    timer.unref();
    // `import()` reads and compiles modules before it returns. In a handler, that would count as a slow message.
    setImmediate(() =>
      importModule(url)
        .then(resolve, reject)
        .finally(() => clearTimeout(timer)),
    );
  });
}
