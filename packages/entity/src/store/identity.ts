/**
 * The opening contract of all entity stores. The first service that opens a store gives it an id, and records its own
 * kind and name. Receivers in other stores use the id to tell a new store's messages from repeats of an earlier store's.
 */

import { clusterSupports } from '@troupe/actors/internal';
import { type ClientHost, createError } from '@troupe/service-kit';
import { pack, unpack } from 'msgpackr';
import type { ServiceKind } from '../namespaces.ts';
import { type EntityId, type OpenEntityStore, SHARDS, type StoreIdentity } from './entity-store.ts';
import { otherFormat } from './errors.ts';

const FORMAT = 1;
export const ID_LENGTH = 12;

/** The record that holds the identity of a directory or a Raft store. No definition can have this name. */
export const IDENTITY: EntityId = { type: 'troupe:store', key: '' };

export const encodeIdentity = (identity: StoreIdentity): Uint8Array => new Uint8Array(pack([FORMAT, identity]));

/** @throws TROUPE_ENTITY_STORE_VERSION */
export function decodeIdentity(record: Uint8Array): StoreIdentity {
  const [format, identity] = unpack(Buffer.from(record)) as [number, StoreIdentity];
  if (format !== FORMAT) throw otherFormat('The identity of the store', format, FORMAT);
  return identity;
}

/**
 * Checks a store's identity before its first claim, and sets `store.identity`. A replicated store may not answer any
 * sooner. The claim rejects with TROUPE_STORAGE_OWNER if the store belongs to another kind of service.
 */
export function identifyBeforeClaim(host: ClientHost, store: OpenEntityStore, kind: ServiceKind, name: string): void {
  const identify = store.identify?.bind(store);
  if (identify === undefined) return;
  const claim = store.claim.bind(store);
  store.claim = async (shards) => {
    if (store.identity === undefined) {
      const proposed = { id: await newId(host, store), kind, name };
      store.identity = checked(host, await identify(proposed), proposed);
    }
    return await claim(shards);
  };
}

/** Earlier releases send messages without an id, so a store that one of them uses has the empty id. */
async function newId(host: ClientHost, store: OpenEntityStore): Promise<string> {
  const epochs = await store.epochs(Array.from({ length: SHARDS }, (_, shard) => shard));
  const isNew = epochs.every((epoch) => epoch === 0) && clusterSupports(host.owner, '0.3');
  return isNew ? host.randomId().slice(-ID_LENGTH) : '';
}

function checked({ log }: ClientHost, recorded: StoreIdentity, { kind, name }: StoreIdentity): StoreIdentity {
  if (recorded.kind !== kind) {
    const message = `Cannot start the ${kind} service '${name}': its store belongs to the ${recorded.kind} service '${recorded.name}'. Give each service its own directory or table, or start them together with troupe/durable on a new one.`;
    throw createError('TROUPE_STORAGE_OWNER', message, { name, kind, recorded: recorded.kind });
  }
  if (recorded.name !== name)
    log.warn({ kind, name, recorded: recorded.name }, 'the store was created by a service with another name');
  return recorded;
}
