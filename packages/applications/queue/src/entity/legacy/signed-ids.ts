/** The reply to `add` that a process of release 0.6 still sends for 15 minutes after one of 0.4 has left. */

import type { Admitted } from '../admission.ts';

export interface SignedIds extends Pick<Admitted, 'fullLane'> {
  readonly ids: readonly number[];
}

export const fromSignedIds = ({ ids, fullLane }: SignedIds): Admitted => ({
  results: ids.map((id) => (id === 0 ? 'conflict' : { id: Math.abs(id), isDuplicate: id < 0 })),
  fullLane,
});
