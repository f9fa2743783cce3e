/** Distinguishes a name that a module uses twice from a module that is evaluated again, as by `vi.resetModules()`. */

import { actorError } from '../errors.ts';

/** For each definition, the `import.meta` that it was last defined with. */
const owners = new Map<string, object | undefined>();

/**
 * Reserves a name in a module. A later evaluation of the module may use the name again.
 *
 * Each evaluation has its own `import.meta`. A handwritten `{ url }` does not identify an evaluation, because a module
 * may write a new object for every definition.
 *
 * @throws TROUPE_DEFINITION_DUPLICATE
 */
export function reserveName(kind: 'actor' | 'task', url: string, name: string, meta?: object): void {
  const key = `${kind} ${url}#${name}`;
  const isImportMeta = meta !== undefined && ('resolve' in meta || 'dirname' in meta);
  if (!owners.has(key) || (isImportMeta && owners.get(key) !== meta)) {
    owners.set(key, meta);
    return;
  }
  const reloaded = isImportMeta
    ? ''
    : ' If the module was evaluated again, pass import.meta, or `{ url, dirname: __dirname }` stored in a top-level constant, to allow that.';
  throw actorError(
    'TROUPE_DEFINITION_DUPLICATE',
    `The ${kind} '${name}' is defined twice in ${url}. Give each ${kind} in a module a unique name, and define it at the top level of the module, not inside a function.${reloaded}`,
    { url, name },
  );
}
