/**
 * Up to release 0.4, a relay entity for each receiving type turned staged rows into tells. Its record may still have tells
 * in its outbox, which it sends like any entity, and list rows that it has forwarded but not deleted.
 */

import { decodeRecord } from '../../data/record.ts';
import { decodeValue } from '../../data/values.ts';
import { defineEntityIn, type EntityType } from '../../definition/define-entity.ts';
import { namespaceOf, qualified } from '../../namespaces.ts';
import { splitId } from '../../routing/placement.ts';
import type { EntityId } from '../../store/entity-store.ts';
import type { StagedId } from '../../store/postgres-staging.ts';

const NAME = 'troupe.relay';

export interface Relayed {
  readonly ids: readonly StagedId[];
  /** The keys of the entities that have not confirmed their tells. */
  readonly receivers: readonly string[];
}

export const relayOf = (type: string): EntityId => ({ type: qualified(namespaceOf(type), NAME), key: type });

export function readRelay(type: string, record: Uint8Array | undefined): Relayed {
  const { state, extras } = record === undefined ? {} : decodeRecord(relayOf(type).type, record);
  const ids = state?.length ? (decodeValue(state, () => ({})) as Relayed).ids : [];
  return { ids, receivers: extras?.outbox?.messages.map(([to]) => splitId(to).key) ?? [] };
}

const RELAYS = (['queue', 'workflow'] as const).map((namespace) => {
  const spec = { init: () => ({ batches: 0, ids: [] }), on: {} };
  return defineEntityIn(namespace, { url: 'troupe:relay' }, NAME, spec) as unknown as EntityType;
});

export const withRelays = (types: readonly EntityType[]): EntityType[] => [
  ...types,
  ...RELAYS.filter((relay) => types.some(({ name }) => relayOf(name).type === relay.name)),
];
