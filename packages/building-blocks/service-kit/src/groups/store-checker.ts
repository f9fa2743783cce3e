/** Decides whether the stores of this process belong to their group, and stops the members whose stores do not. */
import type { NodeId, TroupeError } from '@troupe/protocol';
import type { ClientHost } from '../client-host.ts';
import type { StoreLocation } from '../volumes/location.ts';
import type { LocalRecords } from './local-records.ts';
import { OlderCopies } from './older-copies.ts';
import { foreignStore, outdatedStore } from './record-errors.ts';
import type { RecordFile } from './record-file.ts';
import { faultsOf, type RecordPlan } from './record-plan.ts';

interface CheckerOwner {
  isClosing(): boolean;
  /** Whether another process has reported the origin of this one's store. */
  hasMetGroup(): boolean;
  /** Called when a running member may continue although its store is an older copy. */
  onAdmitted(self: NodeId): void;
}

export class StoreChecker {
  readonly rejections: Map<NodeId, TroupeError> = new Map();
  /** Resolves when the rejected members have stopped, and their rejections are stored. */
  stopping: Promise<unknown> = Promise.resolve();
  readonly olderCopies: OlderCopies;
  readonly #host: ClientHost;
  readonly #plan: RecordPlan;
  readonly #local: LocalRecords;
  readonly #owner: CheckerOwner;

  constructor(host: ClientHost, plan: RecordPlan, local: LocalRecords, owner: CheckerOwner) {
    this.#host = host;
    this.#plan = plan;
    this.#local = local;
    this.#owner = owner;
    this.olderCopies = new OlderCopies(host, plan, local);
  }

  get #faults(): number {
    return faultsOf(this.#plan);
  }

  lacksStamp(self: NodeId): boolean {
    const file = this.#local.files.get(self);
    return (
      file !== undefined && this.#local.known.witnessesAgainst(self, file.origin, file.record).length > this.#faults
    );
  }

  async markOutdated(location: StoreLocation, outdatedBy: readonly NodeId[]): Promise<void> {
    if (this.rejections.has(location.self)) return;
    this.rejections.set(location.self, outdatedStore(this.#plan.errors, location, outdatedBy));
    // Other members may be down at the next start, whereas the store's own record is always available.
    if (!outdatedBy.includes(location.self)) await this.#local.update(location.self, () => ({ outdatedBy }));
  }

  /** Rejects the stores that the reports expose, and stops their members. */
  compare(): void {
    if (this.#owner.isClosing()) return;
    for (const [self, file] of this.#local.files) {
      const err = this.rejections.get(self) ?? this.#faultOf(file);
      if (err === undefined) continue;
      this.rejections.set(self, err);
      const member = this.#local.running.get(self);
      if (member === undefined) continue;
      this.#local.running.delete(self);
      this.#host.log.error(
        { group: this.#plan.group, err },
        'a member stops, because its store does not match its group',
      );
      this.stopping = Promise.allSettled([this.stopping, this.#host.detached(() => member.stop(err))]);
    }
  }

  #faultOf(file: RecordFile): TroupeError | undefined {
    const { location, origin, isComparable } = file;
    const { errors, placement } = this.#plan;
    if (!isComparable) return undefined;
    const foreign = this.#local.known.outnumbering(
      origin,
      this.#local.running.has(location.self) && this.#owner.hasMetGroup(),
    );
    if (foreign.length > this.#faults) return foreignStore(errors, location, foreign);
    const outdatedBy = this.#witnessesAgainst(file);
    if (outdatedBy.length <= this.#faults || this.#admitOlderCopy(location.self, outdatedBy)) return undefined;
    if (placement.isClustered)
      this.stopping = Promise.all([this.stopping, this.#local.update(location.self, () => ({ outdatedBy }))]);
    return outdatedStore(errors, location, outdatedBy);
  }

  #witnessesAgainst(file: RecordFile): readonly NodeId[] {
    const { location, origin, record, isComparable } = file;
    if (!isComparable) return [];
    return record.outdatedBy ?? this.#local.known.witnessesAgainst(location.self, origin, this.#local.historyOf(file));
  }

  /** Admits all older copies of this process or none. Otherwise each failed start would admit some more. */
  #admitOlderCopy(self: NodeId, witnesses: readonly NodeId[]): boolean {
    if (this.olderCopies.isAdmitted(self)) return true;
    const outdated = [...this.#local.files.values()].filter(
      (file) => this.#witnessesAgainst(file).length > this.#faults,
    );
    if (!this.olderCopies.tolerates(outdated.length)) return false;
    // Until the member runs, a slower report may still reveal another older copy.
    if (!this.#local.running.has(self)) return true;
    this.olderCopies.admit(self, witnesses);
    this.#owner.onAdmitted(self);
    return true;
  }
}
