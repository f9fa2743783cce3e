/** The log of membership views: a stream in the broker with one view per entry. */

import type { BrokerConnection, BrokerStream } from '@troupe/actors';
import type { LogEntry } from '../../core/membership.ts';
import type { Settings } from '../settings.ts';
import { type FeatureLevels, isTooOld } from './feature-levels.ts';
import { decodeRecord, encodeRecord, VIEW_VERSION, viewOf, WIRE_VERSION } from './records.ts';
import { subjectsOf } from './subjects.ts';

/** The number of views that the stream keeps, for operators to inspect. Processes read only the last. */
const VIEWS_KEPT = 100;
const EMPTY: LogEntry = { position: 0, view: { number: 0, members: [] } };

/** Reads and appends the views of one cluster. */
export class ViewLog {
  /** Whether the view that was last read has members whose release cannot share a cluster with this one. */
  hasForeignMembers = false;
  private readonly cluster: string;
  private readonly stream: BrokerStream;
  private readonly levels: FeatureLevels | undefined;

  /**
   * @param timeout The limit for each request, in milliseconds.
   * @param levels Supplies and receives the feature levels that are stored with each view.
   */
  constructor(
    connection: BrokerConnection,
    { name: cluster, streams }: Settings,
    timeout: number,
    levels?: FeatureLevels,
  ) {
    const { stream: name, views: subject } = subjectsOf(cluster);
    const { replicas, domain } = streams ?? {};
    this.cluster = cluster;
    this.levels = levels;
    this.stream = connection.stream({ name, subject, entriesMax: VIEWS_KEPT, replicas, domain, timeout });
  }

  /** Returns the last entry. @throws (rejects) if the stream is unavailable, or the entry is invalid */
  async read(): Promise<LogEntry> {
    const last = await this.stream.last();
    if (last === undefined) return EMPTY;
    const record = decodeRecord(this.cluster, last.data, VIEW_VERSION);
    const view = viewOf(record);
    const { levels, writer } = record;
    this.levels?.onView(view.members, levels);
    const isForeign = writer !== WIRE_VERSION || !Array.isArray(levels) || levels.some(isTooOld);
    this.hasForeignMembers = view.members.length > 0 && isForeign;
    return { position: last.position, view };
  }

  /** Appends a view if the log ends at `position`, and returns the last entry. */
  async append({ position, view }: LogEntry): Promise<LogEntry> {
    const levels = this.levels?.of(view.members);
    const record = encodeRecord(this.cluster, { writer: WIRE_VERSION, ...view, levels }, VIEW_VERSION);
    const appended = await this.stream.append(position, record);
    if (appended !== undefined) return { position: appended, view: viewOf({ ...view }) };
    const last = await this.read();
    // Without this check, the caller would repeat the same append without a pause.
    if (last.position === position) throw new Error('The broker rejected a view, although the log has not changed.');
    return last;
  }
}
