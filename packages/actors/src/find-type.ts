/** Definitions that another node named: found among those of this thread, or by loading their module. */

import { isTroupeError } from '@troupe/protocol';
import { ActorType } from './actor-type.ts';
import { actorError } from './errors.ts';
import type { Kernel } from './kernel.ts';
import { clause, plainError } from './plain-error.ts';

/** Of the errors that a module throws while it is loaded, those that say better what is wrong than that it could not be. */
const OWN_CODES: ReadonlySet<string> = new Set([
  'TROUPE_SYSTEM_IN_NODE',
  'TROUPE_DEFINITION_INVALID',
  'TROUPE_DEFINITION_DUPLICATE',
]);
const saysBetter = (error: unknown): boolean => isTroupeError(error) && OWN_CODES.has(error.code);

/** Modules that are still loading, or have failed to, and then why. One may have defined actors: these lack all that stands below. */
const unready = new Map<string, unknown>();

/** @throws TROUPE_MODULE_LOAD, TROUPE_DEFINITION_MISSING, TROUPE_DEFINITION_INVALID, TROUPE_DEFINITION_DUPLICATE, TROUPE_SYSTEM_IN_NODE */
export async function findType(kernel: Kernel, key: string, url: string): Promise<ActorType> {
  if (saysBetter(unready.get(url))) throw unready.get(url);
  const known = ActorType.find(key);
  if (known !== undefined && !unready.has(url)) return known;
  try {
    // One that threw is not run again by this thread, and fails as before; one that was missing may be there now.
    if (!unready.has(url)) unready.set(url, undefined);
    await kernel.host.load(url);
    unready.delete(url);
  } catch (error) {
    unready.set(url, error);
    if (saysBetter(error)) throw error;
    throw actorError(
      'TROUPE_MODULE_LOAD',
      `Expected node ${kernel.name} to import ${url}, got an error: ${clause(plainError(error).message)}. Mend the module, which must load in a worker thread too; one that threw runs again only after system.kill(node).`,
      { url, node: kernel.name },
      error,
    );
  }
  const loaded = ActorType.find(key);
  if (loaded !== undefined) return loaded;
  const name = key.slice(key.lastIndexOf('#') + 1);
  throw actorError(
    'TROUPE_DEFINITION_MISSING',
    `Expected ${url} to define an actor named '${name}' when it is imported, got none on node ${kernel.name}. Call defineActor at the top level of the module: a definition made in a function, or that captures its variables, does not exist on other threads.`,
    { url, name, node: kernel.name },
  );
}
