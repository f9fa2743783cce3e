/** Detects a service that promises exclusion, and may be private to one process of a cluster by accident. */
import type { ClientHost } from '../client-host.ts';
import { type LocalOptions, mustSpanCluster } from '../options.ts';
import type { PlacementOptions } from './placement.ts';

/**
 * Validates `local`. A service in a cluster needs `processes` or `local`, or gets a warning under earlier defaults.
 *
 * @param consequence what can go wrong, such as 'two processes can hold the same lock'
 * @throws TROUPE_OPTION_INVALID
 */
export function checkExclusion(
  host: Pick<ClientHost, 'process' | 'defaults'>,
  name: string,
  options: PlacementOptions & LocalOptions,
  consequence: string,
): void {
  const { processes, local = false } = options;
  const isPrivate = host.process !== undefined && processes === undefined && local === false;
  if (isPrivate && !host.defaults.get('rejectsPrivateExclusion'))
    host.defaults.warn('rejectsPrivateExclusion', { name });
  else mustSpanCluster(host, options, consequence);
}
