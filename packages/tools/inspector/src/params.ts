/** Reads the parameters of a request, and rejects invalid ones with status 400. */

import type { Params } from './answers.ts';
import { RequestError } from './errors.ts';

export function required(params: Params, name: string): string {
  const value = params[name];
  if (value === undefined) throw new RequestError(400, `The parameter '${name}' is missing.`);
  return value;
}

/** A missing parameter has the value `min`. */
export function integer(params: Params, name: string, min: number, max: number): number {
  const text = params[name] ?? String(min);
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
  throw new RequestError(400, `Expected '${name}' to be an integer from ${min} to ${max}, got '${text}'.`);
}

/** A missing parameter has the first value. */
export function oneOf<const T extends string>(params: Params, name: string, values: readonly T[]): T {
  const value = (params[name] ?? values[0]) as T;
  if (values.includes(value)) return value;
  throw new RequestError(400, `Expected '${name}' to be one of ${values.join(', ')}, got '${value}'.`);
}

/** Returns the function with this name. @throws RequestError with status 404 */
export function route<F>(routes: Readonly<Record<string, F>>, name: string): F {
  if (Object.hasOwn(routes, name)) return routes[name] as F;
  throw new RequestError(404, `There is no '${name}'.`);
}
