/** The rows of `defaults` that make a node reject something unsafe, which earlier defaults allow. */

import type { BareKernel } from '@troupe/actors/host';
import { Defaults } from '@troupe/actors/internal';

const SAFEGUARDS = [
  'declaresRecordTypes',
  'erasesReplies',
  'isolatesEntityState',
  'protectsSetAside',
  'rejectsReusedRequestId',
  'rejectsSharedTables',
  'requiresStoreId',
  'savesMigrations',
  'waitsForCode',
] as const;

type Safeguard = (typeof SAFEGUARDS)[number];

/** The safeguards that a node enforces. */
export class Safeguards extends Set<Safeguard> {
  constructor(kernel: Pick<BareKernel, 'use'>) {
    super(SAFEGUARDS.filter((name) => kernel.use(Defaults).get(name)));
  }
}

/** Call it when a program does something unsafe. Returns whether its defaults reject that, and warns if they do not. */
export function isEnforced(kernel: Pick<BareKernel, 'use'>, safeguard: Safeguard): boolean {
  if (kernel.use(Safeguards).has(safeguard)) return true;
  kernel.use(Defaults).warn(safeguard);
  return false;
}
