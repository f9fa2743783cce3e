import { randomBytes } from 'node:crypto';
import { currentProcess, type Host } from '@troupe/actors/host';

/**
 * Returns 256 cryptographically random bits as hexadecimal text. In a simulation it draws from the run's choices instead,
 * so that the run can be replayed, and two results may then be equal.
 *
 * @param host by default the host of the simulated process, if there is one
 */
export function randomSecret(host: Pick<Host, 'buggify' | 'choose'> | undefined = currentProcess()?.host): string {
  // Only the simulator has `buggify`. The `choose` of other hosts is predictable.
  if (host?.buggify === undefined) return randomBytes(32).toString('hex');
  return Array.from({ length: 16 }, () => host.choose('secret', 0x1_0000).toString(16).padStart(4, '0')).join('');
}
