import type { BareKernel } from '@troupe/actors/host';
import { Defaults } from '@troupe/actors/internal';

/** Call it when a program does something unsafe. Returns whether its defaults reject that, and warns if they do not. */
export function isEnforced(kernel: Pick<BareKernel, 'use'>, safeguard: Parameters<Defaults['get']>[0]): boolean {
  const defaults = kernel.use(Defaults);
  if (defaults.get(safeguard) === true) return true;
  defaults.warn(safeguard);
  return false;
}
