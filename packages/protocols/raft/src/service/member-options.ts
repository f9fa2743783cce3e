import { optionInvalid } from '@troupe/actors';

/**
 * A restored or recovered cluster needs a new name. Otherwise a returning member of the old cluster would be accepted,
 * and could overwrite committed entries.
 *
 * @throws TROUPE_OPTION_INVALID
 */
export function mustBeAnother(option: string, cluster: unknown, former: string): void {
  if (cluster === former) throw optionInvalid(option, 'a name that the former cluster did not have', cluster);
}
