/** Who the members are, and where their stores: checked before anything is made or started. */
import { optionInvalid } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';

/** @throws TROUPE_OPTION_INVALID */
export function mustBeMembers(option: string, ids: unknown): readonly NodeId[] {
  const isList = Array.isArray(ids) && ids.length > 0 && ids.every(isName) && new Set(ids).size === ids.length;
  if (!isList) throw optionInvalid(option, 'names of one member or more, each once', shown(ids));
  return ids;
}

/** @throws TROUPE_OPTION_INVALID */
export function mustBeName(option: string, value: unknown): void {
  if (!isName(value)) throw optionInvalid(option, 'a string that is not empty', value);
}

/**
 * Of a cluster that begins with what another had. Under the same name, a member of that one which comes back would be taken for
 * one of the new, and could have what was committed since replaced.
 *
 * @throws TROUPE_OPTION_INVALID
 */
export function mustBeAnother(option: string, cluster: unknown, former: string): void {
  if (cluster === former) throw optionInvalid(option, 'a name that the former cluster did not have', cluster);
}

function isName(value: unknown): boolean {
  return typeof value === 'string' && value !== '';
}

function shown(ids: unknown): unknown {
  return Array.isArray(ids) ? `[${ids.join(', ')}]` : ids;
}
