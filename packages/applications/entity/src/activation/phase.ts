/** The life cycle of an activation. */

/**
 * - `loading`: the record is being read. Calls wait.
 * - `dormant`: a blank entity does only Troupe's own work. No hook runs, because it could bring an erased entity back.
 * - `activating`: the `activated` hook is running. Calls wait.
 * - `active`: handlers run.
 * - `closing`: no further handler starts, and the changes of earlier ones are saved.
 * - `aborting`: the same for an entity that never became active. Its `passivated` hook does not run.
 * - `removed`: the entity has left memory, and saves nothing.
 */
export type Phase = 'loading' | 'dormant' | 'activating' | 'active' | 'closing' | 'aborting' | 'removed';

export const SUCCESSORS: Readonly<Record<Phase, readonly Phase[]>> = {
  loading: ['dormant', 'activating', 'aborting', 'removed'],
  dormant: ['activating', 'aborting', 'removed'],
  activating: ['active', 'dormant', 'aborting', 'removed'],
  active: ['closing', 'removed'],
  closing: ['removed'],
  aborting: ['removed'],
  removed: [],
};
