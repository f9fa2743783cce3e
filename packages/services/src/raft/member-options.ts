/** Validates member, cluster and directory names before anything is created or started. */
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
 * A restored or recovered cluster needs a new name. Otherwise a returning member of the old cluster would be accepted,
 * and could overwrite committed entries.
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
