/** The life cycle of an activation. */

import { assert } from '@troupe/protocol';

/**
 * - `loading`: the record is being read. Calls wait.
 * - `activating`: the `activated` hook is running. Calls wait.
 * - `active`: handlers run. A blank entity postpones its hook until a call needs a handler, and is then `activating` again.
 * - `closing`: no further handler starts, and the changes of earlier ones are saved.
 * - `aborting`: the same for an entity that never became active. Its `passivated` hook does not run.
 * - `removed`: the entity has left memory, and saves nothing.
 */
export type Phase = 'loading' | 'activating' | 'active' | 'closing' | 'aborting' | 'removed';

const SUCCESSORS: Readonly<Record<Phase, readonly Phase[]>> = {
  loading: ['activating', 'aborting', 'removed'],
  activating: ['active', 'aborting', 'removed'],
  active: ['activating', 'closing', 'removed'],
  closing: ['removed'],
  aborting: ['removed'],
  removed: [],
};

/** Returns `to`. @throws TROUPE_INVARIANT if it cannot follow `from` */
export function transition(from: Phase, to: Phase): Phase {
  assert(SUCCESSORS[from].includes(to), 'an activation to pass through its phases in order', { from, to });
  return to;
}
