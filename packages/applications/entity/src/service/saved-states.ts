import type { BareKernel } from '@troupe/actors/host';
import { indexType } from '../data/index-rows.ts';
import { peekRecord } from '../data/record.ts';
import { namespaceOf } from '../namespaces.ts';
import type { KeysPage } from '../routing/protocol.ts';
import { routerFor } from '../routing/router.ts';
import { decodeOn } from './service-handle.ts';

/**
 * Reads a page of the saved states of a type, without activating an entity. `last` is undefined after the last page.
 *
 * @param options `label` reads only the entities that the index has under this label. Their label may have changed since.
 */
export async function readStates<S>(
  kernel: BareKernel,
  type: string,
  after: string | undefined,
  { label, prefix }: { readonly label?: string | undefined; readonly prefix?: string | undefined } = {},
): Promise<{ readonly states: readonly (readonly [key: string, state: S])[]; readonly last: string | undefined }> {
  const { coordinator } = routerFor(kernel, type);
  const decode = (bytes: Uint8Array | undefined): S => decodeOn(kernel, namespaceOf(type), bytes as Uint8Array) as S;
  const query = { type, after, prefix };
  if (label === undefined) {
    const { keys, states, last } = (await coordinator.call(0, { op: 'entity-states', ...query })) as KeysPage;
    return { states: keys.map((key, index) => [key, decode(states?.[index])]), last };
  }
  const indexed = { ...query, type: indexType(type, label), having: 'state' } as const;
  const { keys, last } = (await coordinator.call(0, { op: 'entity-keys', ...indexed })) as KeysPage;
  if (keys.length === 0) return { states: [], last };
  const records = (await coordinator.call(0, {
    op: 'entity-load',
    ids: keys.map((key) => ({ type, key })),
  })) as readonly (Uint8Array | undefined)[];
  const states = records.flatMap((bytes, index) => {
    const record = bytes && peekRecord(type, bytes);
    return record && record.extras?.expiresAt === undefined
      ? [[keys[index] as string, decode(record.state)] as const]
      : [];
  });
  return { states, last: keys[records.length - 1] };
}
