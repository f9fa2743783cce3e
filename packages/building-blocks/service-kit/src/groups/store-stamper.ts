/** Stamps the stores of this process's running members, so that earlier copies of them can be recognized. */
import type { NodeId } from '@troupe/protocol';
import type { Cancel, ClientHost } from '../client-host.ts';
import { type History, historyAfter, stamped } from './group-record.ts';
import type { LocalRecords } from './local-records.ts';
import { faultsOf, type RecordPlan, type RunningMember } from './record-plan.ts';

/** The interval between the stamps of a member whose position moves. @units milliseconds */
const STAMP_INTERVAL = 5_000;

interface StamperOwner {
  isClosing(): boolean;
  /** Whether all processes have received the last stamps. */
  isShared(): boolean;
  share(): Promise<void>;
}

export class StoreStamper {
  readonly #host: ClientHost;
  readonly #plan: RecordPlan;
  readonly #local: LocalRecords;
  readonly #owner: StamperOwner;
  /** The `base` of each admitted older copy. The next stamp replaces that history. */
  readonly #superseded = new Map<NodeId, number | undefined>();
  #cancelTimer: Cancel | undefined;

  constructor(host: ClientHost, plan: RecordPlan, local: LocalRecords, owner: StamperOwner) {
    this.#host = host;
    this.#plan = plan;
    this.#local = local;
    this.#owner = owner;
  }

  /** Whether there is no other member that could remember a stamp. */
  get isAlone(): boolean {
    return !this.#plan.placement.isClustered && this.#local.running.size < 2;
  }

  newHistory(self: NodeId): History {
    return historyAfter(this.#local.known.highestCountOf(self, faultsOf(this.#plan)), this.#host.wall());
  }

  /** Makes an older copy the current store of its member, so that the others accept its stamps again. */
  async supersede(self: NodeId): Promise<void> {
    this.#superseded.set(self, this.#local.files.get(self)?.record.base);
    await this.stamp(self, undefined);
    await this.#owner.share();
  }

  async stamp(self: NodeId, position: number | undefined): Promise<void> {
    const run = this.#local.running.get(self)?.run;
    const file = this.#local.files.get(self);
    if (run === undefined || file === undefined) return;
    await this.#local.update(self, (record) => {
      // This is decided in the order of the writes, so that concurrent stamps begin only one history.
      const history = this.#superseded.get(self) === record.base ? this.newHistory(self) : undefined;
      return {
        ...this.#local.historyOf(file),
        ...stamped(history ?? record, run, position),
        ...(history && { outdatedBy: undefined }),
        ...(history && this.#plan.olderCopies?.catchesUp && { isCatchingUp: true }),
        ...this.#local.known.storedBy(self),
        machine: this.#plan.machine?.version,
      };
    });
    if (file.record.runs.at(-1)?.run === run) this.#local.known.advance(self, file.record);
  }

  schedule(): void {
    if (this.#owner.isClosing()) return;
    this.#cancelTimer = this.#host.after(STAMP_INTERVAL, () => void this.#stampMoved().then(() => this.schedule()));
  }

  cancel(): void {
    this.#cancelTimer?.();
  }

  async #stampMoved(): Promise<void> {
    const stampIfMoved = async ([self, member]: readonly [NodeId, RunningMember]): Promise<boolean> => {
      const position = await member.position?.().catch(() => undefined);
      if (
        position === undefined ||
        position === this.#local.positionOf(self) ||
        this.#local.running.get(self) !== member
      )
        return false;
      await this.stamp(self, position);
      return true;
    };
    if (this.isAlone) return;
    const moved = await Promise.all([...this.#local.running].map(stampIfMoved));
    if (!this.#owner.isClosing() && (moved.includes(true) || !this.#owner.isShared())) await this.#owner.share();
  }
}
