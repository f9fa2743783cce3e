/**
 * Names for timers, persists and requests to a lower layer. A core uses its own strings or numbers. Each operator wraps
 * outgoing names so that its parts cannot collide, and unwraps them on the way back. Names stay structured until they
 * must be compared, when `labelOf` turns them into a primitive.
 */
import { assert } from './assert.ts';

/** The name of a timer or a token: a core's own string or number, possibly wrapped by operators. */
export type Name = string | number | ScopedName | KeyedName;

/** A name that belongs to one layer of a `stack`, or to one part of `beside` or `linked`. */
export interface ScopedName<Inner extends Name = Name> {
  readonly scope: number;
  readonly name: Inner;
}

/** @internal */
export type Scoped<N extends Name> = [N] extends [never] ? never : ScopedName<N>;

/**
 * A name that belongs to one instance of a `keyed` core. The generation keeps a late timeout or acknowledgement from
 * reaching a newer instance with the same key.
 */
export interface KeyedName<Inner extends Name = Name> {
  readonly key: string;
  readonly generation: number;
  readonly name: Inner;
}

/** Converts a name to a primitive for use in maps, traces and error messages. Equal names have equal labels. */
export function labelOf(name: Name): string | number {
  if (typeof name !== 'object') return name;
  const inner = labelInside(name.name);
  // A key can contain any character, so it is prefixed with its length.
  return 'key' in name ? `${name.key.length}:${name.key}@${name.generation}/${inner}` : `${name.scope}/${inner}`;
}

/** Adds a prefix that distinguishes a number from its string form, and both from a wrapped name. */
function labelInside(name: Name): string {
  if (typeof name === 'number') return `#${name}`;
  if (typeof name === 'string') return `'${name}`;
  // A JavaScript caller could pass any object as a name, and all such objects would get the same label.
  assert(typeof name === 'object' && name !== null, 'a name that is a string or a number', { name });
  return `${labelOf(name)}`;
}
