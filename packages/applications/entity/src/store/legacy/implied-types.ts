import type { BareKernel } from '@troupe/actors/host';
import type { ServiceKind } from '../../namespaces.ts';
import { isEnforced } from '../../safeguards.ts';
import type { EntityStore } from '../entity-store.ts';
import type { EntityStoreOption } from '../open-store.ts';

/** Release 0.3 added `storeId` and `troupe/durable`, and required custom stores to accept any type without declaring it. */
export function impliesAnyType(kernel: BareKernel, store: EntityStoreOption, kind: ServiceKind): boolean {
  return (
    (kind === 'durable' || (store as EntityStore).storeId !== undefined) && !isEnforced(kernel, 'declaresRecordTypes')
  );
}

interface Host {
  readonly kernel: BareKernel;
  readonly acceptsAnyType: boolean;
}

const hostsWithAttachments = new WeakSet<Host>();

/** Call it for each loaded record. Returns whether one has shown that a store takes attachments without declaring it. */
export function holdsAttachments(host: Host, hasAttachment: boolean): boolean {
  if (host.acceptsAnyType) return false;
  if (hasAttachment && !isEnforced(host.kernel, 'declaresRecordTypes')) hostsWithAttachments.add(host);
  return hostsWithAttachments.has(host);
}
