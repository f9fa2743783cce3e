/** Copies plain data with node ids replaced. */
import { type CoreShape, fingerprint, labelOf, type Name } from '@troupe/protocol';
import { simError } from '../errors.ts';
import type { Situation } from './local-state.ts';
import { renameRequestId } from './request-ids.ts';

export type Names = ReadonlyMap<string, string>;

/**
 * Fingerprints of the constant, sorted id lists in a state, by path. They represent sets, so renaming sorts them again.
 */
export type FixedLists = ReadonlyMap<string, string>;

/** Replaces ids that appear as whole strings, object or map keys, or set members. Substrings are not replaced. */
export function rename(value: unknown, names: Names, fixed?: FixedLists, path = ''): unknown {
  if (typeof value === 'string') return names.get(value) ?? value;
  if (typeof value === 'number') return renameRequestId(value, names);
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value;
  if (value instanceof ArrayBuffer) return value;
  const inside = (part: unknown, at: string | number): unknown =>
    rename(part, names, fixed, fixed === undefined ? path : `${path}/${at}`);
  if (Array.isArray(value)) {
    const renamed = value.map(inside);
    return fixed?.has(path) === true ? renamed.sort() : renamed;
  }
  if (value instanceof Set) return new Set([...value].map((part) => inside(part, '*')));
  if (value instanceof Map)
    return new Map([...value].map(([key, part]) => [inside(key, '*'), inside(part, String(key))]));
  return Object.fromEntries(Object.entries(value).map(([key, part]) => [names.get(key) ?? key, inside(part, key)]));
}

/** Also recomputes timer and write labels, because those contain ids as substrings. */
export function renameNodeState<S extends CoreShape>(
  situation: Situation<S>,
  names: Names,
  fixed: FixedLists,
): Situation<S> {
  const labels = new Map<string, string>();
  const relabel = (name: Name): void => {
    const label = labelOf(name);
    const renamed = labelOf(rename(name, names) as Name);
    if (typeof label === 'string' && typeof renamed === 'string') labels.set(label, renamed);
  };
  const { driver, ...rest } = situation;
  for (const { timer } of driver.timers.values()) relabel(timer);
  for (const { token } of driver.persists) relabel(token);
  const { state, ...driven } = driver;
  return {
    ...(rename(rest, names) as typeof rest),
    driver: {
      ...(rename(driven, new Map([...names, ...labels])) as typeof driven),
      state: rename(state, names, fixed),
    },
  };
}

/** Finds the sorted lists of two or more node ids in a node's first state. */
export function listsOfIds(state: unknown, ids: ReadonlySet<string>): Map<string, string> {
  const lists = new Map<string, string>();
  walkLists(state, '', (path, list) => {
    const isOfIds = list.length > 1 && list.every((item) => ids.has(item as string));
    if (isOfIds && list.every((item, index) => index === 0 || (list[index - 1] as string) < (item as string)))
      lists.set(path, fingerprint(list));
  });
  return lists;
}

/** @throws TROUPE_SIM_DEFINITION if a list that was assumed constant has changed. */
export function checkFixed(state: unknown, fixed: FixedLists): void {
  walkLists(state, '', (path, list) => {
    const expected = fixed.get(path);
    if (expected === undefined || fingerprint(list) === expected) return;
    throw simError(
      'TROUPE_SIM_DEFINITION',
      `Cannot apply symmetry reduction: the list of node ids at state${path} changed. ` +
        'Use a Set there, or remove exploration.symmetry.',
    );
  });
}

function walkLists(value: unknown, path: string, visit: (path: string, list: readonly unknown[]) => void): void {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return;
  if (Array.isArray(value)) visit(path, value);
  if (value instanceof Map) for (const [key, part] of value) walkLists(part, `${path}/${String(key)}`, visit);
  else if (!(value instanceof Set))
    for (const [key, part] of Object.entries(value)) walkLists(part, `${path}/${key}`, visit);
}
