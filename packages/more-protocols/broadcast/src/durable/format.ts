import { TroupeError } from '@troupe/protocol';

/** The version of the records of all crash-recovery cores in this package. */
export const FORMAT = 1;

/** @throws TROUPE_CORE_OPTIONS if the stored state was written by another release or protocol */
export function mustHaveFormat(stored: { readonly format: number } | undefined): void {
  if (stored === undefined || stored.format === FORMAT) return;
  const message = `The stored state has format ${stored.format}, and this core reads format ${FORMAT}. Start it with the release and the stack that wrote it.`;
  throw new TroupeError('TROUPE_CORE_OPTIONS', message, { data: { format: stored.format } });
}
