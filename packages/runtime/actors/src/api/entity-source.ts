/** How `system.entity` and `ctx.entity` reach `troupe/entity`, which programs without entities never load. */

import { optionInvalid } from '../diagnostics/option.ts';
import type { Kernel } from '../kernel/kernel.ts';

/** A definition made by `defineEntity`, whose refs have the type R. */
export interface EntitySource<R> {
  /** Creates a ref. Call `system.entity` or `ctx.entity` instead. */
  refOn(kernel: never, key: string, owner?: object): R;
}

/** @throws TROUPE_OPTION_INVALID */
export function entityRef<R>(kernel: Kernel, definition: EntitySource<R>, key: string, owner?: object): R {
  if (typeof definition?.refOn !== 'function')
    throw optionInvalid('the definition', 'one made by defineEntity', definition);
  return definition.refOn(kernel as never, key, owner);
}
