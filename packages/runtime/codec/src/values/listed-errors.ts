/**
 * Restores the class of an error that a definition lists in `rejects`.
 *
 * Such a class has no name that is unique and stable, so it stays out of the registry and of stored data. A message
 * carries the definitions that list it as an extra field of the error, and the receiver uses the first that it has loaded.
 */

import { type Class, classOf } from '@troupe/protocol';
import { localPrototypeOf, ThreadRegistry } from '@troupe/protocol/internal';

/** The key of the extra field. A receiver that does not know it keeps it as a non-enumerable property. */
export const LISTED_AS = 'troupe:listedAs';

interface Listing {
  readonly url: string;
  /** Undefined if the definitions of two modules claim the name. */
  readonly type: Class<Error> | undefined;
}

const byName = new ThreadRegistry<Listing>();
const byPrototype = new WeakMap<object, Set<string>>();
/** The field with which an error arrived. It is sent on, because the next receiver may know other definitions. */
const received = new WeakMap<Error, string>();

/** Records the classes in the `rejects` of the definition `name` in the module `url`. */
export function listErrorClasses(url: string, name: string, types: readonly Class<unknown>[]): void {
  for (const [index, type] of (types as readonly Class<Error>[]).entries()) {
    // Built-in classes arrive unchanged.
    if (!(type.prototype instanceof Error) || Reflect.get(globalThis, type.name) === type) continue;
    const namesakes = types.slice(0, index).filter((other) => other.name === type.name).length;
    // Another process may have the module at another URL.
    const short = `${name}/${type.name}/${namesakes}`;
    const known = byName.get(short);
    if (known === undefined || (known.url === url && known.type !== undefined)) byName.set(short, { url, type });
    else byName.set(short, { url, type: undefined });
    byName.set(`${url}#${short}`, { url, type });
    byPrototype.getOrInsert(type.prototype, new Set()).add(`${url}#${short}`).add(short);
  }
}

/** Returns the extra field for an error, if a class below its nearest registered ancestor is listed. */
export function listedAs(error: Error): string | undefined {
  const names: string[] = [];
  for (let at = localPrototypeOf(error); at !== null && at !== Error.prototype; at = localPrototypeOf(at)) {
    if (classOf(at) !== undefined) break;
    const own = byPrototype.get(at);
    if (own !== undefined) names.push(...[...own].sort((one, other) => other.length - one.length));
  }
  return received.get(error) ?? (names.length === 0 ? undefined : names.join('\n'));
}

/** Takes the extra field of an error that has arrived. @returns the nearest listed class that this thread knows */
export function takeListedAs(error: Error, names: string): Class<Error> | undefined {
  received.set(error, names);
  for (const name of names.split('\n')) {
    const type = byName.get(name)?.type;
    if (type !== undefined) return type;
  }
  return undefined;
}
