/** The reply to `add` that a running process with release 0.4 sends and expects. */

import type { Admitted } from '../admission.ts';

export interface SignedIds extends Pick<Admitted, 'fullLane'> {
  readonly ids: readonly number[];
}

export const toSignedIds = ({ results, fullLane }: Admitted): SignedIds => ({
  ids: results.map((result) => (result === 'conflict' ? 0 : result.isDuplicate ? -result.id : result.id)),
  fullLane,
});

export const fromSignedIds = ({ ids, fullLane }: SignedIds): Admitted => ({
  results: ids.map((id) => (id === 0 ? 'conflict' : { id: Math.abs(id), isDuplicate: id < 0 })),
  fullLane,
});
