/** The requests that a member must reject. */

import type { DhtRequest, Failure, Layout, Operation } from '@troupe/dht';
import type { StoreRequest } from '../../../../packages/protocols/dht/src/core/messages/direct-requests.ts';
import { INVALID, rejectionOf, validRequest, WRONG_RING } from '../reference/grammar.ts';
import { same } from '../run.ts';

type Write = Extract<Operation, { kind: 'put' | 'delete' }>;

export function requestRejection(layout: Layout, request: DhtRequest): Failure['code'] | undefined {
  if (!validRequest(request)) return INVALID;
  if (request.kind === 'ring' && !same(request.ring.layout, layout)) return WRONG_RING;
  if (layout.conflicts === 'siblings' && ['reserve', 'store'].includes(request.kind)) return INVALID;
  if (request.kind !== 'store') return undefined;
  return writesOf(request)
    .map((write) => rejectionOf(layout, write))
    .find(Boolean);
}

function writesOf({ keys, values, options }: StoreRequest): Write[] {
  return keys.map((key, i) => {
    const value = values[i] ?? null;
    return value === null ? { ...options?.[i], kind: 'delete', key } : { ...options?.[i], kind: 'put', key, value };
  });
}
