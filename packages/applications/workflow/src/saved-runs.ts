/** Decodes the runs of a store that is open for reading. */

import { decodeSaved, type SavedQuery, type StoreReader, savedEntities } from '@troupe/entity/internal';
import { describeHistory, type HistoryEntry } from './history.ts';
import { OUTPUT_KEY, prefixOf, readTurns, readValues, type StoredItems, storedRange } from './items.ts';
import { describeRun, type RunInfo, type RunState, type RunStatus, typeOf } from './run-state.ts';

/** A run as it is stored. */
export interface SavedRun extends RunInfo {
  /** Resolves with its operations and events, as `workflows.history` does. The first entry has its input. */
  history(): Promise<HistoryEntry[]>;
}

/** Yields runs by workflow and id. The prefix applies to the id. */
export async function* savedRuns(
  reader: StoreReader,
  query: SavedQuery & { readonly status?: RunStatus | undefined },
): AsyncIterable<SavedRun> {
  for await (const saved of savedEntities(reader, 'workflow', query)) {
    const { definition, key } = saved;
    const state = saved.state as RunState;
    if (!state.turns || state.status !== (query.status ?? state.status)) continue;
    const items: StoredItems = (prefix) => reader.items({ type: typeOf(definition), key }, prefix);
    const range = (prefix: string, before: string) => storedRange(items, prefix, before, decodeSaved);
    const [large] = state.hasLargeOutput ? await readValues(range(OUTPUT_KEY, `${OUTPUT_KEY}~`), decodeSaved) : [];
    const output = (large?.[1] as Uint8Array | undefined) ?? state.output;
    yield {
      ...describeRun(definition, key, state, output && decodeSaved(output)),
      ...(state.progress && { progress: decodeSaved(state.progress) }),
      async history() {
        const prefix = prefixOf(state.generation);
        const turns = await readTurns(range(prefix, `${prefix}:`), decodeSaved);
        return describeHistory(turns, state.endedAt !== undefined, decodeSaved);
      },
    };
  }
}
