/** Runs the calls in a broadcast's log on a state of their own. */
import type { DurableBroadcastIndication } from '@troupe/broadcast';
import { type HostedTable, layerOf, type TableHost, type TableLayer } from '../core/table/table-layer.ts';
import { type StoredTable, writesOf } from '../core/table/table-state.ts';

/** `covered` means that the checkpoint includes the position. */
export type Replayed = { readonly state: TableLayer['State']; readonly hasFailed: boolean } | 'covered' | 'incomplete';

const CALLS_PER_TURN = 64;
const ignore = (): void => {};
const IDLE_HOST: Omit<TableHost, 'skips'> = {
  wall: () => 0,
  holds: () => false,
  isSettling: () => false,
  settle: ignore,
  onResult: ignore,
  onSwitched: ignore,
  onFailed: ignore,
  onCheckpoint: ignore,
  onRestored: ignore,
  onAccepted: ignore,
};

export function* replayUpTo(
  position: number,
  table: HostedTable,
  indications: Iterable<DurableBroadcastIndication<unknown>>,
): Generator<void, Replayed, void> {
  const layer = layerOf('replay', table);
  const state = layer.init({ self: '' as never }, undefined);
  let hasFailed = false;
  state.isEdited = true;
  table.hosts.set(state, { ...IDLE_HOST, skips: () => (hasFailed = true) });
  const step = (event: object): void => void layer.step(state, event as never, { setTimer: ignore } as never);
  try {
    for (const indication of indications) {
      if (indication.kind === 'restore' && writesOf(indication.state as StoredTable) >= position) return 'covered';
      for (step({ kind: 'indication', indication }); state.tasks?.length; step({ kind: 'timeout' })) yield;
      if (writesOf(state) === position) return { state, hasFailed };
      if ((state.index ?? 0) % CALLS_PER_TURN === 0) yield;
    }
  } catch {
    // The member's own replay meets the same error, and reports it.
  }
  return 'incomplete';
}
