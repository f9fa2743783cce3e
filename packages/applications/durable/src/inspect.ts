/** Opens the data of an application for reading, without a system and without its code. */

import { mustHaveOnly, optionInvalid } from '@troupe/actors';
import type { DataSource, OnUnreadable, SavedEntity } from '@troupe/entity';
import {
  backUpReader,
  openReader,
  type SavedQuery,
  type StoreReader,
  savedDefinitions,
  savedEntities,
} from '@troupe/entity/internal';
import type { SavedJob, SavedJobStatus } from '@troupe/queue';
import { JOB_STATUSES, savedJobs } from '@troupe/queue/internal';
import { type BackupOptions, type BackupSummary, createError } from '@troupe/service-kit';
import type { RunStatus, SavedRun } from '@troupe/workflow';
import { STATUSES, savedRuns } from '@troupe/workflow/internal';

/** Selects entities, jobs or runs. */
export interface DataQuery<Status = never> {
  /** The name of an entity's definition, a queue, a topic or a workflow. */
  readonly definition?: string | undefined;
  /** The start of an entity's key, a job's ordering key or a run's id. */
  readonly prefix?: string | undefined;
  /** The status of a job or a run. */
  readonly status?: Status | undefined;
  /** Skips and reports the records that cannot be decoded. Without it, they throw TROUPE_ENTITY_UNREADABLE. */
  readonly onUnreadable?: OnUnreadable | undefined;
}

/**
 * Opens a store or a backup for reading. No handler, step or reminder runs. It shows the data of one moment.
 *
 * PostgreSQL may be in use. A directory must be stopped, and stays locked until this is closed. A backup is unpacked in
 * the temporary directory.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_STORAGE_MISSING, TROUPE_STORAGE_LOCKED, TROUPE_BACKUP_MALFORMED
 * @example
 * ```ts
 * import { inspect } from 'troupe/durable';
 *
 * await using data = await inspect({ backup: 'monday.backup' });
 * for await (const run of data.runs({ status: 'parked' })) console.log(run.id, await run.history());
 * ```
 */
export async function inspect(source: DataSource): Promise<SavedData> {
  return new SavedData(await openReader(source));
}

/** The contents of a store or a backup. A job or a run that is still in its sender's outbox is not listed. */
export class SavedData implements AsyncDisposable {
  readonly #reader: StoreReader;

  /** @internal */
  constructor(reader: StoreReader) {
    this.#reader = reader;
  }

  /** Resolves with the names of the definitions that have data. */
  async definitions(): Promise<Record<'entities' | 'queues' | 'workflows', string[]>> {
    return {
      entities: await savedDefinitions(this.#reader, 'entity'),
      queues: await savedDefinitions(this.#reader, 'queue'),
      workflows: await savedDefinitions(this.#reader, 'workflow'),
    };
  }

  /** Yields entities by definition and key. @throws TROUPE_OPTION_INVALID */
  entities(query: DataQuery = {}): AsyncIterable<SavedEntity> {
    return savedEntities(this.#reader, 'entity', checked('data.entities', query, []));
  }

  /** Yields the messages of queues and topics that are not completed. @throws TROUPE_OPTION_INVALID */
  jobs(query: DataQuery<SavedJobStatus> = {}): AsyncIterable<SavedJob> {
    return savedJobs(this.#reader, checked('data.jobs', query, JOB_STATUSES));
  }

  /** Yields runs by workflow and id. @throws TROUPE_OPTION_INVALID */
  runs(query: DataQuery<RunStatus> = {}): AsyncIterable<SavedRun> {
    return savedRuns(this.#reader, checked('data.runs', query, STATUSES));
  }

  /** Writes all data to a new backup file, like `app.backup`. @throws (rejects) TROUPE_BACKUP_FAILED */
  backup(file: string, options: BackupOptions = {}): Promise<BackupSummary> {
    return backUpReader(this.#reader, file, options);
  }

  /** Releases the lock, the connection or the temporary files. */
  async close(): Promise<void> {
    await this.#reader[Symbol.asyncDispose]();
  }

  /** The same as `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

function checked<Status>(
  what: string,
  query: DataQuery<Status>,
  statuses: readonly Status[],
): DataQuery<Status> & SavedQuery {
  mustHaveOnly(what, query, ['definition', 'prefix', 'onUnreadable', ...(statuses.length > 0 ? ['status'] : [])]);
  const { definition, prefix, status, onUnreadable = throwUnreadable } = query;
  if (definition !== undefined && (typeof definition !== 'string' || !/^[^#]{1,256}$/.test(definition)))
    throw optionInvalid('definition', 'the name of a definition', definition);
  if (prefix !== undefined && (typeof prefix !== 'string' || prefix.length > 512))
    throw optionInvalid('prefix', 'a string of at most 512 characters', prefix);
  if (status !== undefined && !statuses.includes(status))
    throw optionInvalid('status', `one of ${statuses.join(', ')}`, status);
  if (typeof onUnreadable !== 'function') throw optionInvalid('onUnreadable', 'a function', onUnreadable);
  return { ...query, onUnreadable };
}

const throwUnreadable: OnUnreadable = ({ definition, key, message }) => {
  const text = `Cannot read ${definition} ${JSON.stringify(key)}: ${message} Pass onUnreadable to skip it.`;
  throw createError('TROUPE_ENTITY_UNREADABLE', text, { definition, key });
};
