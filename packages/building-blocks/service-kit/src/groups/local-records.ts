/** Reads and writes the records in the stores of this process's members. */
import type { NodeId } from '@troupe/protocol';
import type { ClientHost } from '../client-host.ts';
import { GroupKnowledge } from './group-knowledge.ts';
import { type GroupRecord, type History, NO_HISTORY, type RecordReport } from './group-record.ts';
import { RecordFile } from './record-file.ts';
import type { RecordPlan, RunningMember } from './record-plan.ts';

export class LocalRecords {
  readonly known: GroupKnowledge = new GroupKnowledge();
  readonly files: Map<NodeId, RecordFile> = new Map();
  /** Only the records of these members are written, because their stores are locked. */
  readonly running: Map<NodeId, RunningMember & { readonly run: string }> = new Map();
  readonly #host: ClientHost;
  readonly #plan: RecordPlan;
  /** The result of `joinedAfter` for the stores that had no history when they were checked. */
  readonly #joins = new Map<NodeId, number | undefined>();

  constructor(host: ClientHost, plan: RecordPlan) {
    this.#host = host;
    this.#plan = plan;
  }

  /** The name of this process's member, in a group across processes. */
  get self(): NodeId {
    return this.#plan.direct?.self ?? (this.#host.process as NodeId);
  }

  get report(): RecordReport {
    const { self } = this;
    const file = this.files.get(self);
    const { base, runs, joinedAfter } = file?.record ?? NO_HISTORY;
    const run = this.running.get(self)?.run;
    // A stamp that was only read may not be durable: its process may have been killed before the sync.
    const history = runs.at(-1)?.run === run ? { base, runs, joinedAfter } : NO_HISTORY;
    const running = run === undefined ? undefined : history;
    const { progress, intents } = this.known.storedBy(self);
    const machine = this.#plan.machine?.version;
    return { self, origin: file?.origin, machine, progress: file === undefined ? [] : progress, intents, running };
  }

  positionOf(self: NodeId): number {
    return this.files.get(self)?.record.runs.at(-1)?.position ?? 0;
  }

  async open(self: NodeId): Promise<RecordFile | undefined> {
    const location = this.#plan.locate(self);
    if (location === null) return undefined;
    const file = await RecordFile.open(this.#host.disk, location);
    this.add(file);
    return file;
  }

  add(file: RecordFile): void {
    this.files.set(file.location.self, file);
    this.known.load(file.record);
  }

  /** A store without a history is either a copy from before an upgrade, or a replacement made during a rollback. */
  async readJoins(files: readonly RecordFile[]): Promise<void> {
    const { placement, joinedAfter } = this.#plan;
    if (!placement.isClustered && files.every(({ record }) => record.progress.length === 0)) return;
    for (const { location, record } of files)
      if (record.base === 0 && record.runs.length === 0) this.#joins.set(location.self, await joinedAfter?.(location));
  }

  historyOf({ location, record: { base, runs, joinedAfter } }: RecordFile): History {
    return { base, runs, joinedAfter: joinedAfter ?? this.#joins.get(location.self) };
  }

  /** The member itself reports a full or failing disk. The record then stays as it is until a later write succeeds. */
  async update(self: NodeId, change: (record: GroupRecord) => Partial<GroupRecord>): Promise<void> {
    await this.files
      .get(self)
      ?.update((record) => (this.#host.isEnded ? {} : change(record)))
      .catch((err: unknown) => this.#host.log.debug({ member: self, err }, 'cannot write the record of a group'));
  }

  async save(): Promise<void> {
    await Promise.all([...this.running.keys()].map((self) => this.update(self, () => this.known.storedBy(self))));
  }

  /** Forgets a store that has been replaced. */
  forget(self: NodeId): void {
    this.files.delete(self);
    this.#joins.delete(self);
  }
}
