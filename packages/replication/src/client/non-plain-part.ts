/** Finds the part of a command that is not plain data. This takes several walks, so it runs only after a rejection. */
import { plainCopy } from '@troupe/state-machine';

/** Describes the part that is not plain data, such as `an instance of class Date at command.value.due`. */
export function refusedPart(command: unknown): string {
  const above = new Set<unknown>();
  let [path, value] = ['command', command];
  while (!above.has(value)) {
    above.add(value);
    const refused = partsOf(value)?.find(([, part]) => plainCopy(part) === null);
    if (refused === undefined) return `${whatIs(value)} at ${path}`;
    path += refused[0];
    value = refused[1];
  }
  return `a cycle at ${path}`;
}

/** Returns the children of a plain container, or undefined for any other value. */
function partsOf(value: unknown): (readonly [path: string, part: unknown])[] | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  if (Array.isArray(value) || value instanceof Set) return [...value].map((part, at) => [`[${at}]`, part]);
  if (value instanceof Map)
    return [...value].flatMap(([key, part]) => [
      ['.key', key] as const,
      [`[${typeof key === 'object' ? '…' : String(key)}]`, part] as const,
    ]);
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype !== null && prototype !== Object.prototype) return undefined;
  return Object.entries(value).map(([name, part]) => [`.${name}`, part]);
}

function whatIs(value: unknown): string {
  if (typeof value !== 'object' || value === null) return `a ${typeof value}`;
  return partsOf(value) === undefined
    ? `an instance of class ${(value.constructor as { name?: string } | undefined)?.name}`
    : 'too many levels';
}
