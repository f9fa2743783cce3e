/**
 * Serializes and restores sessions around the snapshot of their machine. Results are written and read one at a time,
 * because together they may be much larger than the state: each has its own bytes, even if they share a value in memory.
 *
 * The layout is `[format, rows, the machine's bytes]`. A row is `[id, activeAt, answeredBelow, replies]`, and a reply is
 * `[sequence, result]`, or `[sequence]` if its result was malformed.
 */
import type { Ticks } from '@troupe/protocol';
import { restoreInTurns, type Snapshots, snapshotInTurns, snapshotsBy } from '../incremental-snapshots.ts';
import { PageReader } from '../pages/page-reader.ts';
import { PageWriter } from '../pages/page-writer.ts';
import type { Page } from '../pages/paged-bytes.ts';
import { isPaged, snapshotPages, withPages } from '../pages/paged-snapshots.ts';
import { malformed } from '../plain/plain-bytes.ts';
import { MALFORMED_RESULT, Replies, type Reply, type Session } from './replies.ts';

const FORMAT = 'sessions 1';
const LENGTH = 3;
const ROW_LENGTH = 4;

interface SessionState<State, Result> {
  inner: State;
  readonly sessions: Map<number, Session<Result>>;
  time: Ticks;
}

/**
 * Returns the snapshot methods of `withSessions(machine)`.
 *
 * @param deduplicator see `ImmutableResults`
 */
export function sessionSnapshots<State, Result>(
  machine: Snapshots<State>,
  deduplicator: () => ((result: unknown) => unknown) | undefined,
): Required<Snapshots<SessionState<State, Result>>> {
  function* pages(state: SessionState<State, Result>, mayShare = true): Generator<void, readonly Page[], void> {
    const rows = Array.from(state.sessions, ([id, { activeAt, replies }]) => ({
      head: [id, activeAt, replies.answeredBelow],
      replies: [...replies.all()],
    }));
    const inner: readonly Page[] = yield* (mayShare ? snapshotPages : snapshotInTurns)(machine, state.inner);
    const writer = new PageWriter(mayShare);
    writer.plain.beginArray(LENGTH);
    writer.write(FORMAT);
    writer.plain.beginArray(rows.length);
    for (const { head, replies } of rows) {
      writer.plain.beginArray(ROW_LENGTH);
      for (const field of head) writer.write(field);
      writer.plain.beginArray(replies.length);
      for (const [sequence, reply] of replies) {
        writer.plain.beginArray(reply.kind === 'done' ? 2 : 1);
        writer.write(sequence);
        if (reply.kind === 'done') writer.share(reply.result);
        if (writer.isPageOver()) yield;
      }
    }
    writer.plain.beginBytes(inner.reduce((length, page) => length + page.length, 0));
    return [...writer.end(), ...inner];
  }

  function* restore(data: Uint8Array): Generator<void, SessionState<State, Result>, void> {
    const reader = new PageReader(data);
    const length = reader.beginArray();
    const format = reader.read();
    if (format !== FORMAT || length !== LENGTH) throw malformed(`'${FORMAT}'`, format);
    const deduplicate = deduplicator() ?? ((result: unknown) => result);
    const sessions = new Map<number, Session<Result>>();
    for (let rows = reader.beginArray(); rows > 0; rows--) {
      reader.beginArray();
      const replies = new Replies<Reply<Result>>();
      sessions.set(reader.read() as number, { activeAt: reader.read() as Ticks, replies });
      replies.forget(reader.read() as number);
      for (let left = reader.beginArray(); left > 0; left--) {
        const [sequence, ...results] = reader.read() as [number, unknown?];
        if (results.length === 0) replies.set(sequence, MALFORMED_RESULT);
        else replies.set(sequence, { kind: 'done', result: deduplicate(results[0]) as Result });
        if (reader.isPartOver()) yield;
      }
    }
    const inner = reader.readBytes();
    reader.end();
    return { inner: yield* restoreInTurns(machine, inner), sessions, time: 0 as Ticks };
  }

  const methods = snapshotsBy((state) => pages(state, false) as Generator<void, Uint8Array[], void>, restore);
  return isPaged(machine) ? withPages(methods, pages) : methods;
}
