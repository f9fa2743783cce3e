/** Resolves a definition that another node refers to, importing its module if this thread has not loaded it. */

import { isTroupeError } from '@troupe/protocol';
import { ThreadRegistry } from '@troupe/protocol/internal';
import { loadAdvice } from '../diagnostics/load-advice.ts';
import { clause, plainError } from '../diagnostics/plain-error.ts';
import { actorError } from '../errors.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { ActorType } from './actor-type.ts';

/** Import errors with these codes are rethrown unwrapped, because they are more specific than TROUPE_MODULE_LOAD. */
const OWN_CODES: ReadonlySet<string> = new Set([
  'TROUPE_SYSTEM_IN_NODE',
  'TROUPE_DEFINITION_INVALID',
  'TROUPE_DEFINITION_DUPLICATE',
]);
const isSpecific = (error: unknown): boolean => isTroupeError(error) && OWN_CODES.has(error.code);

/**
 * Modules that are still loading (undefined) or failed to load (the error). Such a module may have registered
 * definitions, but they are unsafe to use because the rest of the module has not run.
 */
const unready = new ThreadRegistry<unknown>();

/** @throws TROUPE_MODULE_LOAD, TROUPE_DEFINITION_MISSING, TROUPE_DEFINITION_INVALID, TROUPE_DEFINITION_DUPLICATE, TROUPE_SYSTEM_IN_NODE */
export async function findType(kernel: Kernel, key: string, url: string): Promise<ActorType> {
  if (isSpecific(unready.get(url))) throw unready.get(url);
  const known = ActorType.find(key);
  if (known !== undefined && !unready.has(url)) return known;
  try {
    // Retry the import. A module that threw fails with the same error, but a missing one may exist now.
    if (!unready.has(url)) unready.set(url, undefined);
    await kernel.host.load(url);
    unready.delete(url);
  } catch (error) {
    unready.set(url, error);
    if (isSpecific(error)) throw error;
    throw actorError(
      'TROUPE_MODULE_LOAD',
      `Node ${kernel.name} failed to import ${url}: ${clause(plainError(error).message)}. ${loadAdvice(url, error)} A module that threw is evaluated again only after system.kill(node).`,
      { url, node: kernel.name },
      error,
    );
  }
  const loaded = ActorType.find(key);
  if (loaded !== undefined) return loaded;
  const name = key.slice(key.lastIndexOf('#') + 1);
  throw actorError(
    'TROUPE_DEFINITION_MISSING',
    `Node ${kernel.name} imported ${url} but found no actor named '${name}'. Call defineActor at the top level of the module, because a definition created inside a function does not exist on other threads.`,
    { url, name, node: kernel.name },
  );
}
