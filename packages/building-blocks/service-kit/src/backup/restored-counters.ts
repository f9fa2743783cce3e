/**
 * Keeps fencing tokens, epochs and ids increasing when a service continues from older data. That data knows nothing of
 * the values issued since, or of other restores, so only the time can order them. A counter continues from the time of
 * the restore in microseconds, which no service overtakes. A file beside the data reveals a clock that was set back.
 */
import { join } from 'node:path';
import type { Disk } from '@troupe/actors';
import type { OfflineHost } from '../current-host.ts';
import { serviceError } from '../errors.ts';
import { readText, writeDurably } from '../volumes/durable-file.ts';

/** The default `margin` of a restore. */
export const MARGIN_MIN = 1e12;

const PER_MILLISECOND = 1_000;
/** Before any backup was taken: 2024-01-01. */
const TIME_MIN = 1_704_067_200_000;
/** Leaves 10¹⁵ safe integers above the largest margin: in 2191. */
const TIME_MAX = 7e12;
/** A clock that is this little behind the backup's clock counts as correct. @units milliseconds */
const SKEW_MAX = 60_000;
const LAST_RESTORE = { name: '.last-troupe-restore', version: 1 } as const;

/** @internal The data from which a service continues. */
export interface CounterSource {
  /** The directory that holds it. Without one, no earlier restore is known. */
  readonly directory?: string | undefined;
  /** When it was copied, in milliseconds since 1970. */
  readonly createdAt?: number | undefined;
  readonly margin?: number;
}

/** @internal How one restore or recovery raises counters. */
export class RestoredCounters {
  readonly source: CounterSource;
  /** The time of the restore, on which all members agree. Without it, only the margin is added, as in release 0.2. */
  time: number | undefined;

  constructor(source: CounterSource, time?: number) {
    this.source = source;
    this.time = time;
  }

  /** The configured margin, plus the age of the data in microseconds. */
  get margin(): number {
    const { createdAt = TIME_MIN, margin = MARGIN_MIN } = this.source;
    return margin + Math.max(0, (this.time ?? 0) - Math.floor(createdAt)) * PER_MILLISECOND;
  }

  /** Returns the value from which a counter continues. @throws TROUPE_BACKUP_MISMATCH if that is not a safe integer */
  readonly raise = (counter: number): number => {
    const { time } = this;
    const { createdAt, margin = MARGIN_MIN } = this.source;
    // A counter is ahead of the clock after `minToken`, a larger margin or a clock that was set back.
    const isAhead = time === undefined || counter > (createdAt ?? time) * PER_MILLISECOND;
    const raised = isAhead ? counter + this.margin : time * PER_MILLISECOND + (margin - MARGIN_MIN);
    if (Number.isSafeInteger(raised)) return raised;
    const message = `Cannot raise the counter ${counter}: ${raised} is not a safe integer. Check the clock and the margin.`;
    throw serviceError('TROUPE_BACKUP_MISMATCH', message, { counter });
  };

  /**
   * Sets `time`, and records it beside the data if that directory is writable.
   *
   * @throws (rejects) TROUPE_RESTORE_MISMATCH if the clock is centuries ahead
   */
  async chooseTime(host: OfflineHost): Promise<number> {
    const { directory, createdAt = TIME_MIN } = this.source;
    const file = directory === undefined ? undefined : join(directory, LAST_RESTORE.name);
    const known = Math.max(createdAt - SKEW_MAX, file === undefined ? 0 : await readTime(host.disk, file));
    const now = Math.ceil(host.wall());
    const time = Math.ceil(now < known ? known + MARGIN_MIN / PER_MILLISECOND : Math.max(now, createdAt));
    if (time > TIME_MAX) {
      const message = `Cannot restore at the time ${new Date(time).toISOString()}: fencing tokens would overflow. Correct the clock.`;
      throw serviceError('TROUPE_RESTORE_MISMATCH', message, { time });
    }
    if (now < known)
      host.log.warn({ now, known }, 'the clock is behind the backup or an earlier restore, so counters skip ahead');
    const text = `${JSON.stringify({ version: LAST_RESTORE.version, time })}\n`;
    if (file !== undefined) await writeDurably(host.disk, file, text).catch(() => {});
    return (this.time = time);
  }
}

/** Returns 0 for a file that is missing or damaged, which must not prevent a restore. */
async function readTime(disk: Disk, file: string): Promise<number> {
  try {
    const { time } = JSON.parse((await readText(disk, file)) ?? '{}');
    return Number.isSafeInteger(time) && time <= TIME_MAX ? time : 0;
  } catch {
    return 0;
  }
}
