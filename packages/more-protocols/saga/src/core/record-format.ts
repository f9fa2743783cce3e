/**
 * The stored form of a saga: a standard MessagePack array that starts with the format version.
 *
 *     saga:     [2, id, version, status, data, [step, ...], failure, startedAt, updatedAt, keyPrefix]
 *     removal:  [1, id]
 *     step:     [name, stage, hasCompensation, status, failures, result, error, progress?]
 *     progress: [retryAt, spent, crashes, isAlone]
 *
 * A saga without a key prefix has format 1 and ends at `updatedAt`. Release 0.1 reads it, and ignores the progress.
 * A status is an index into `SAGA_STATUSES` or `STEP_STATUSES`.
 */
import { isPlainMessagePack } from '@troupe/codec';
import { TroupeError } from '@troupe/protocol';
import type { AttemptProgress } from '@troupe/protocol/internal';
import { Packr } from 'msgpackr';
import { SAGA_STATUSES, type SagaRecord, STEP_STATUSES, type StepError, type StepRecord } from './record.ts';
import type { SagaWrite } from './shape.ts';

const FORMAT_VERSION = 1;
const PREFIXED_FORMAT_VERSION = 2;

const packr = new Packr({ useRecords: false, mapsAsObjects: true, variableMapSize: true, copyBuffers: true });

/** Encodes a saga or its removal for the log. Its strings must be well-formed Unicode. */
export function encodeWrite({ id, saga }: SagaWrite): Uint8Array {
  // The copy keeps a small record from retaining msgpackr's shared buffer.
  return new Uint8Array(packr.pack(saga === null ? [FORMAT_VERSION, id] : fieldsOf(saga)));
}

function fieldsOf(saga: SagaRecord): unknown[] {
  const { id, version, data, failure, startedAt, updatedAt, keyPrefix } = saga;
  const status = SAGA_STATUSES.indexOf(saga.status);
  const steps = saga.steps.map(stepFieldsOf);
  return keyPrefix
    ? [PREFIXED_FORMAT_VERSION, id, version, status, data, steps, failure, startedAt, updatedAt, keyPrefix]
    : [FORMAT_VERSION, id, version, status, data, steps, failure, startedAt, updatedAt];
}

function stepFieldsOf({
  name,
  stage,
  hasCompensation,
  status,
  failures,
  result,
  error,
  progress,
}: StepRecord): unknown[] {
  const fields: unknown[] = [name, stage, hasCompensation, STEP_STATUSES.indexOf(status), failures, result, error];
  if (progress) fields.push([progress.retryAt, progress.spent, progress.crashes, progress.isAlone]);
  return fields;
}

/**
 * Decodes the result of `encodeWrite`.
 *
 * @throws TROUPE_SAGA_RECORD_MALFORMED
 */
export function decodeWrite(bytes: Uint8Array): SagaWrite {
  const fields = unpackArray(bytes);
  const [format, id, version, status, data, steps, failure, startedAt, updatedAt] = fields;
  if (format !== FORMAT_VERSION && format !== PREFIXED_FORMAT_VERSION)
    throw malformedRecord(`its format is ${String(format)}, not ${FORMAT_VERSION} or ${PREFIXED_FORMAT_VERSION}`);
  if (format === FORMAT_VERSION && fields.length === 2 && typeof id === 'string') return { id, saga: null };
  const keyPrefix = format === FORMAT_VERSION ? '' : fields[9];
  const saga = { id, version, status: SAGA_STATUSES[status as number], data, failure, startedAt, updatedAt, keyPrefix };
  const isValid =
    typeof id === 'string' &&
    typeof keyPrefix === 'string' &&
    saga.status !== undefined &&
    data instanceof Uint8Array &&
    Array.isArray(steps) &&
    isError(failure) &&
    [version, startedAt, updatedAt].every(Number.isFinite);
  if (!isValid) throw malformedRecord('a field has the wrong type');
  return { id, saga: { ...saga, steps: steps.map(decodeStep) } as SagaRecord };
}

function unpackArray(bytes: Uint8Array): unknown[] {
  if (!isPlainMessagePack(bytes)) throw malformedRecord('it is not plain MessagePack');
  let fields: unknown;
  try {
    // msgpackr attaches a property to its input, so it gets a view of its own.
    fields = packr.unpack(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength));
  } catch (error) {
    throw malformedRecord(`it is not valid MessagePack (${String(error).slice(0, 100)})`);
  }
  if (!Array.isArray(fields)) throw malformedRecord('it is not an array');
  return fields;
}

function malformedRecord(reason: string): TroupeError {
  const message = `Cannot read a stored saga: ${reason}. Upgrade Troupe if a newer version wrote it, or restore a backup.`;
  return new TroupeError('TROUPE_SAGA_RECORD_MALFORMED', message);
}

function decodeStep(fields: unknown): StepRecord {
  const [name, stage, hasCompensation, index, failures, result, error, progress] = Array.isArray(fields) ? fields : [];
  const status = STEP_STATUSES[index];
  const isValid =
    typeof name === 'string' &&
    typeof hasCompensation === 'boolean' &&
    status !== undefined &&
    (result === null || result instanceof Uint8Array) &&
    isError(error) &&
    [stage, failures].every(Number.isSafeInteger);
  if (!isValid) throw malformedRecord('a field of a step has the wrong type');
  return { name, stage, hasCompensation, status, failures, result, error, progress: decodeProgress(progress) };
}

function decodeProgress(fields: unknown): AttemptProgress | null {
  if (fields === undefined) return null;
  const [retryAt, spent, crashes, isAlone] = Array.isArray(fields) ? fields : [];
  if (![retryAt ?? 0, spent, crashes].every(Number.isFinite) || typeof isAlone !== 'boolean')
    throw malformedRecord('the progress of a step has the wrong type');
  return { retryAt, spent, crashes, isAlone };
}

function isError(value: unknown): boolean {
  return value === null || typeof (value as Partial<StepError> | undefined)?.message === 'string';
}
