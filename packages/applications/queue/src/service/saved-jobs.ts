/** Decodes the messages of a store that is open for reading. */

import { plainError } from '@troupe/actors';
import {
  decodeSaved,
  INTAKE_MARKER,
  INTAKE_PREFIX,
  messageOfStaged,
  qualified,
  type SavedQuery,
  type StoreReader,
  savedDefinitions,
  savedEntities,
  stagedMessages,
} from '@troupe/entity/internal';
import { isTroupeError } from '@troupe/protocol';
import { type DeadEntry, KEYS, MESSAGE_STATES, type MessageState, type State } from '../data/format.ts';
import type { IntakeValue } from '../data/intake.ts';
import type { NewMessage } from '../data/new-message.ts';
import { messagesOf } from '../entity/intake.ts';
import { nameOfLane } from '../lanes/lane.ts';
import { rangesOf } from '../lanes/lookup.ts';

/** The state of a stored message. An `incoming` one is in PostgreSQL, and its queue has not taken it yet. */
export type SavedJobStatus = MessageState | 'incoming';

/** The statuses that a stored job can have. */
export const JOB_STATUSES: readonly SavedJobStatus[] = [...MESSAGE_STATES, 'incoming'];

/** A message as it is stored. Times are in milliseconds since the Unix epoch. */
export interface SavedJob {
  /** The name of its queue, or `topic/subscription`. */
  readonly definition: string;
  /** What it is waiting for. */
  readonly status: SavedJobStatus;
  /** Its payload. */
  readonly payload: unknown;
  /** Its ordering key. */
  readonly orderingKey: string | undefined;
  /** The number of failed attempts. */
  readonly attempts: number;
  /** Its id, unless it is `incoming`. */
  readonly id?: number;
  /** When its queue took it. */
  readonly enqueuedAt?: number;
  /** When a delayed message is due. */
  readonly runAt?: number;
  /** The last error of a dead letter. */
  readonly error?: { readonly name: string; readonly message: string; readonly code: string | undefined };
}

type Query = SavedQuery & {
  readonly status?: SavedJobStatus | undefined;
  /** Leaves out a queue or a `topic/subscription`. */
  readonly skips?: (definition: string) => boolean;
};

/** Yields messages by queue. The prefix applies to the ordering key. */
export async function* savedJobs(reader: StoreReader, query: Query): AsyncIterable<SavedJob> {
  const [queue, subscription] = query.definition?.split('/') ?? [];
  for (const definition of queue === undefined ? await savedDefinitions(reader, 'queue') : [queue]) {
    const isWanted = (lane: string): boolean =>
      lane === (subscription ?? lane) && !query.skips?.(nameOfLane(definition, lane));
    let state: State | undefined;
    for await (const saved of savedEntities(reader, 'queue', { definition, onUnreadable: query.onUnreadable }))
      state = saved.state as State;
    for (const lane of state?.lanes.keys() ?? [])
      if (isWanted(lane)) yield* jobsOfLane(reader, definition, state as State, lane, query);
    if ((query.status ?? 'incoming') !== 'incoming') continue;
    for await (const { payload, key, lanes = [''] } of incoming(reader, qualified('queue', definition), state))
      for (const lane of lanes)
        if (isWanted(lane) && matches(key, query)) {
          const name = nameOfLane(definition, lane);
          yield { definition: name, status: 'incoming', payload: decodeSaved(payload), orderingKey: key, attempts: 0 };
        }
  }
}

const matches = (key: string | undefined, { prefix = '' }: Query): boolean => (key ?? '').startsWith(prefix);

async function* incoming(reader: StoreReader, type: string, state: State | undefined): AsyncIterable<NewMessage> {
  for await (const [key, bytes] of reader.items({ type, key: '' }, INTAKE_PREFIX)) {
    if (key.endsWith(INTAKE_MARKER)) continue;
    for (const { message, position } of messagesOf(key, decodeSaved(bytes) as IntakeValue))
      if (position > (state?.intake?.position ?? 0)) yield message;
  }
  for await (const staged of stagedMessages(reader, type)) yield messageOfStaged(staged) as NewMessage;
}

async function* jobsOfLane(
  reader: StoreReader,
  queue: string,
  { lanes, offset }: State,
  lane: string,
  query: Query,
): AsyncIterable<SavedJob> {
  const entity = { type: qualified('queue', queue), key: '' };
  const definition = nameOfLane(queue, lane);
  const ranges = rangesOf({ name: lane, state: lanes.get(lane) as never });
  const wanted = ranges.filter(([status]) => status === (query.status ?? status));
  const folders = new Set(wanted.map(([, from]) => from.slice(0, from.indexOf('/', lane.length + 1) + 1)));
  for (const folder of folders)
    for await (const [key, bytes] of reader.items(entity, folder)) {
      const [status] = wanted.find(([, from, before]) => key >= from && key < before) ?? [];
      if (status === undefined) continue;
      let job: SavedJob;
      try {
        const entry = decodeSaved(bytes) as DeadEntry;
        if (entry.isCancelled || !matches(entry.key, query)) continue;
        const { id, enqueuedAt, attempts, error } = entry;
        const payload = decodeSaved((entry.payload ?? (await payloadOf(id))) as Uint8Array);
        job = {
          ...{ definition, id, status, orderingKey: entry.key, attempts, enqueuedAt, payload },
          ...(status === 'delayed' && { runAt: entry.dueAt - offset }),
          ...(status === 'dead' && { error: { name: error.name, message: error.message, code: error.code } }),
        };
      } catch (error) {
        if (isTroupeError(error, 'TROUPE_ENTITY_STORE_UNAVAILABLE')) throw error;
        query.onUnreadable({ definition, key, message: plainError(error).message });
        continue;
      }
      yield job;
    }

  async function payloadOf(id: number): Promise<unknown> {
    return decodeSaved((await reader.item(entity, KEYS.payload(id))) as Uint8Array);
  }
}
