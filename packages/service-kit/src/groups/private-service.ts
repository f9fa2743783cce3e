/** Reports a service that promises exclusion, and may be private to one process of a cluster by accident. */
import { optionInvalid } from '@troupe/actors';
import type { ClientHost } from '../client-host.ts';
import { type LocalOptions, mustBeBoolean } from '../options.ts';
import type { PlacementOptions } from './placement.ts';

/**
 * Validates `local`, and logs a warning if a service in a cluster has neither `processes` nor `local`.
 *
 * @param consequence what can go wrong, such as 'two processes can hold the same lock'
 * @throws TROUPE_OPTION_INVALID
 */
export function warnIfPrivate(
  host: Pick<ClientHost, 'process' | 'log'>,
  name: string,
  { processes, local = false }: PlacementOptions & LocalOptions,
  consequence: string,
): void {
  mustBeBoolean('local', local);
  if (local && processes !== undefined) throw optionInvalid('local', "false when 'processes' is given", local);
  if (host.process === undefined || local || processes !== undefined) return;
  const advice = "pass 'processes' to share it, or local: true if that is intended";
  host.log.warn({ name }, `this service is private to its process, so ${consequence}: ${advice}`);
}
