/**
 * A replica's records in one log of `@troupe/storage`, as MessagePack. The log holds a base (the fold of all earlier
 * records) followed by groups of records. When the groups outgrow the base, a new base replaces everything.
 *
 * A base or group is split into entries of bounded size, which are written in one atomic batch. Each entry starts with
 * two bytes: the format version, and 1 if another entry continues it.
 */
import { type Core, type CoreShape, type ErrorCode, TroupeError } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import type { LogStore } from '@troupe/storage';
import { Packr } from 'msgpackr';

const VERSION = 1;
/** The version of an entry that refers to blobs. Only a `SnapshotLog` reads and writes it. */
export const BLOB_VERSION = 2;
const ENTRY_BYTES_MAX = threshold('service-kit.record-log.entryBytesMax', 4 << 20, [1_024, 16_384]);
const SLACK_BYTES = threshold('service-kit.record-log.slackBytes', 4 << 20, [1, 64, 1_024]);

type Item<S extends CoreShape> =
  { readonly base: S['Durable'] } | { readonly records: readonly S['Record'][]; readonly attachment?: Uint8Array };

const packr = new Packr({ moreTypes: true, copyBuffers: true });

/** The options of a `RecordLog`. */
export interface RecordLogOptions {
  /** The error code for a log with an unknown format version. */
  readonly foreign: ErrorCode;
  /** How much more space the groups may take than the base before the log is compacted. @default 4 MiB */
  readonly slackBytes?: number;
  /** Encodes each base and each group as one binary, for user values that MessagePack would not return unchanged. */
  readonly values?: { encode(value: unknown): Uint8Array; decode(bytes: Uint8Array): unknown };
}

/** Stores the records of any core that has a `fold`. */
export class RecordLog<S extends CoreShape> {
  private readonly core: Core<S>;
  private readonly store: LogStore;
  private readonly slackBytes: number;
  private readonly foreign: ErrorCode;
  private readonly values: RecordLogOptions['values'];
  /** @internal Called while the entries that a new base replaces can still be read. */
  beforeCompaction: (() => void) | undefined;
  /** @internal Called by a load for each result of `attachmentEntries` in the log. */
  onAttachment: ((attachment: Uint8Array) => void) | undefined;
  private baseBytes = 0;
  private groupBytes = 0;
  /** A private copy of the durable state in a user's log. Undefined if it must be read again. */
  private folded: { readonly durable: S['Durable'] | undefined } | undefined = undefined;

  constructor(core: Core<S>, store: LogStore, { foreign, slackBytes = SLACK_BYTES.value, values }: RecordLogOptions) {
    this.values = values;
    this.foreign = foreign;
    this.core = core;
    this.store = store;
    this.slackBytes = slackBytes;
  }

  /** Reads and folds the whole log. @throws the `foreign` code for an unknown format version */
  load(): S['Durable'] | undefined {
    for (const work = this.loadIncrementally(); ;) {
      const step = work.next();
      if (step.done === true) return step.value;
    }
  }

  /** @internal Like `load`, and yields every few megabytes. Nothing may be written meanwhile. */
  *loadIncrementally(newest: number = VERSION): Generator<void, S['Durable'] | undefined, void> {
    const { store } = this;
    let durable: S['Durable'] | undefined;
    let parts: Uint8Array[] = [];
    this.groupBytes = 0;
    for (let index = store.firstIndex; index <= store.lastIndex;) {
      if (index > store.firstIndex) yield;
      for (const entry of store.entries(index, store.lastIndex + 1, ENTRY_BYTES_MAX.value)) {
        index++;
        if (entry[0] !== VERSION && entry[0] !== newest) throw unknownVersion(this.foreign, entry[0], newest);
        parts.push(entry.subarray(2));
        if (entry[1] === 1) continue;
        const bytes = Buffer.concat(parts);
        parts = [];
        const item = packr.unpack(bytes) as Item<S>;
        if ('base' in item) this.baseBytes = bytes.length;
        else this.groupBytes += bytes.length;
        if ('attachment' in item) this.onAttachment?.(item.attachment as Uint8Array);
        durable = 'base' in item ? this.decode(item.base) : this.fold(durable, this.decode(item.records));
      }
    }
    return durable;
  }

  /** Writes the records atomically. They are durable after the volume's next sync. */
  append(records: readonly S['Record'][]): void {
    // A user's log starts with a base, so that a fold that cannot be stored fails now and not at the first compaction.
    const needsBase = this.values !== undefined && this.store.lastIndex === 0;
    if (needsBase || this.excessBytes > 0) this.replace(this.fold(this.takeFolded(), records));
    else this.appendGroup(records);
  }

  /** @internal By how much the groups have outgrown the base. */
  get excessBytes(): number {
    return this.groupBytes - this.baseBytes - this.slackBytes;
  }

  /** @internal Like `append`, without compaction. */
  appendGroup(records: readonly S['Record'][], version: number = VERSION): void {
    const encoded = this.encode(records);
    // A record that makes a user's fold throw must fail now. Once stored, it would prevent every restart.
    const folded = this.values && { durable: this.fold(this.takeFolded(), this.decode(encoded)) };
    const bytes = packr.pack({ records: encoded });
    this.store.write({ append: { from: this.store.lastIndex + 1, entries: entriesOf(bytes, version) } });
    this.folded = folded;
    this.groupBytes += bytes.length;
  }

  /** @internal Returns entries that carry other bytes in a copy of the log. They are an empty group to every reader. */
  attachmentEntries(attachment: Uint8Array): Uint8Array[] {
    return entriesOf(packr.pack({ records: this.encode([]), attachment }), VERSION);
  }

  /** Replaces the whole log with a base, atomically. It is durable after the volume's next sync. */
  replace(durable: S['Durable'] | undefined, version: number = VERSION): void {
    this.beforeCompaction?.();
    const from = this.store.lastIndex + 1;
    const bytes = packr.pack({ base: this.encode(durable) });
    this.store.write({ compact: from, append: { from, entries: entriesOf(bytes, version) } });
    this.baseBytes = bytes.length;
    this.groupBytes = 0;
    this.folded = undefined;
  }

  /** Returns the durable state and forgets it, because `fold` may mutate it before a write fails. */
  private takeFolded(): S['Durable'] | undefined {
    const { folded } = this;
    this.folded = undefined;
    return folded === undefined ? this.load() : folded.durable;
  }

  private encode<T>(value: T): T {
    return this.values === undefined ? value : (this.values.encode(value) as T);
  }

  private decode<T>(stored: T): T {
    return this.values === undefined ? stored : (this.values.decode(stored as Uint8Array) as T);
  }

  /** @internal */
  fold(durable: S['Durable'] | undefined, records: readonly S['Record'][]): S['Durable'] | undefined {
    return records.reduce((folded, record) => this.core.fold?.(folded, record), durable);
  }
}

function entriesOf(bytes: Uint8Array, version: number): Uint8Array[] {
  const entries: Uint8Array[] = [];
  for (let at = 0; at < bytes.length; at += ENTRY_BYTES_MAX.value) {
    const end = at + ENTRY_BYTES_MAX.value;
    entries.push(Buffer.concat([Uint8Array.of(version, end < bytes.length ? 1 : 0), bytes.subarray(at, end)]));
  }
  return entries;
}

function unknownVersion(code: ErrorCode, version: number | undefined, newest: number): Error {
  const message = `The store has format version ${version}, and this release reads version ${newest}. Upgrade Troupe.`;
  return new TroupeError(code, message, { data: { version } });
}
