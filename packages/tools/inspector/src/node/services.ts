import { type BareKernel, Monitor } from '@troupe/actors/host';
import type { Params } from '../answers.ts';
import { RequestError } from '../errors.ts';
import { oneOf, required } from '../params.ts';

/** The options of the inspector's calls to a service. They end before the main node stops waiting. */
export const LIMITS = { timeout: 4_000 } as const;

/** Returns the handle of the service that the parameters `kind` and `name` identify. */
export function handleOf<Handle>(kernel: BareKernel, params: Params, kinds: readonly string[]): Handle {
  const [kind, name] = [oneOf(params, 'kind', kinds), required(params, 'name')];
  for (const entry of kernel.use(Monitor).services)
    if (entry.kind === kind && entry.name === name && entry.handle !== undefined) return entry.handle as Handle;
  throw new RequestError(404, `The ${kind} service '${name}' is not running.`);
}
