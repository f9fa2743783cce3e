/**
 * The opening contract of all entity stores. The first service that opens a store gives it an id, and records its own
 * kind and name. Receivers in other stores use the id to tell a new store's messages from repeats of an earlier store's.
 */

import { hash } from 'node:crypto';
import { isTroupeError } from '@troupe/protocol';
import { type ClientHost, createError } from '@troupe/service-kit';
import type { DiskTable } from '@troupe/storage';
import { pack, unpack } from 'msgpackr';
import { DEFAULT_NAMES, NAMESPACES, type ServiceKind } from '../namespaces.ts';
import { entityKey, FLOAT_BYTES } from './embedded-rows.ts';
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

export function identityIn(table: DiskTable): StoreIdentity | undefined {
  const record = table.get(entityKey(IDENTITY))?.subarray(FLOAT_BYTES);
  return record && decodeIdentity(record);
}

/** Returns the owner in the header of a directory's table. It names the service that created the table. */
export const ownerOf = (kind: ServiceKind): string => `${DEFAULT_NAMES[kind]} 1`;

/** Returns the separate service whose table a `durable` service has failed to open. @throws any other error again */
export function kindOfOwner(error: unknown): ServiceKind {
  const owner = isTroupeError(error, 'TROUPE_STORAGE_OWNER') ? error.data['owner'] : undefined;
  const kind = NAMESPACES.find((each) => ownerOf(each) === owner);
  if (kind === undefined) throw error;
  return kind;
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
      let recorded = await identify(proposed);
      if (store.takesOver && recorded.kind !== kind) {
        const record = encodeIdentity((recorded = takenOver(recorded, name)));
        const change = async () => ({ ...IDENTITY, shard: 0, epoch: (await claim([0]))[0] as number, record });
        while ((await store.save([{ ...(await change()), dueAt: undefined }])).length > 0);
        host.log.info({ name }, 'took over the store of a separate service');
      }
      store.identity = checked(host, recorded, proposed);
      store.onIdentified?.();
    }
    return await claim(shards);
  };
}

/** The former owner's senders keep their id. The others need a new one, on which all processes agree. */
function takenOver(former: StoreIdentity, name: string): StoreIdentity {
  const id = hash('sha256', `durable ${former.id}`, 'base64url').slice(0, ID_LENGTH);
  return { ...former, id, kind: 'durable', name, merged: { [former.kind]: former.id } };
}

/** Releases before 0.3 sent messages without an id, so a store that one of them has used gets the empty id. */
async function newId(host: ClientHost, store: OpenEntityStore): Promise<string> {
  const epochs = await store.epochs(Array.from({ length: SHARDS }, (_, shard) => shard));
  const isNew = epochs.every((epoch) => epoch === 0);
  return isNew ? host.randomId().slice(-ID_LENGTH) : '';
}

function checked({ log }: ClientHost, recorded: StoreIdentity, { kind, name }: StoreIdentity): StoreIdentity {
  if (recorded.kind !== kind) throw otherOwner(kind, name, recorded);
  if (recorded.name !== name)
    log.warn({ kind, name, recorded: recorded.name }, 'the store was created by a service with another name');
  return recorded;
}

export function otherOwner(kind: string, name: string, recorded: Pick<StoreIdentity, 'kind' | 'name'>): Error {
  const advice =
    kind === 'durable'
      ? 'To continue with its data, stop that service and add takeOver: true to the storage.'
      : 'Give each service its own directory or table, or start them together with troupe/durable.';
  const message = `Cannot start the ${kind} service '${name}': its store belongs to the ${recorded.kind} service '${recorded.name}'. ${advice}`;
  return createError('TROUPE_STORAGE_OWNER', message, { name, kind, recorded: recorded.kind });
}
