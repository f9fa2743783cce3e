/**
 * PBFT's `bootstrap` creates a store without an origin, because it cannot tell a new group from a replaced disk. Such a
 * store takes the origin of its group when it starts. If a whole cluster was bootstrapped, stamps identify its stores.
 */
import type { Volume } from '@troupe/storage';
import type { ClientHost } from '../client-host.ts';
import type { StoreLocation } from '../volumes/location.ts';
import { readOrigin, replaceOrigin } from '../volumes/origin.ts';
import { hasStamp, isReport, type RecordReport } from './group-record.ts';
import type { GroupPlan, PreparedGroup } from './prepare-group.ts';
import { askPresences } from './presence.ts';
import { foreignStore } from './record-errors.ts';
import { RecordFile } from './record-file.ts';

export class BootstrappedStores {
  readonly #host: ClientHost;
  readonly #plan: GroupPlan;
  readonly #prepared: PreparedGroup;
  readonly #isUnused: (volume: Volume) => boolean;
  /** The origin that the other processes report. */
  #origin: string | undefined;

  constructor(host: ClientHost, plan: GroupPlan, prepared: PreparedGroup, isUnused: (volume: Volume) => boolean) {
    this.#host = host;
    this.#plan = plan;
    this.#prepared = prepared;
    this.#isUnused = isUnused;
  }

  /**
   * Checks a store before its member starts. One without a record supersedes the member's earlier stores, even if it has
   * run: it may have replaced them during a rollback to a release without records.
   *
   * @throws (rejects) the `foreign` and `missing` codes, TROUPE_STORAGE_…
   */
  async admit(location: StoreLocation): Promise<void> {
    const { disk } = this.#host;
    const { volumes, placement, record: { faults = 0 } = {} } = this.#plan;
    const { origin, record, isComparable } = await RecordFile.open(disk, location);
    if (origin !== undefined) return;
    if (!isComparable) {
      const isUnused = await volumes.on(disk).use(location, undefined, this.#isUnused);
      // A store with data must start on a full disk too, so that it can be backed up.
      await this.#prepared.record.created(location.self).catch((error: unknown) => isUnused && Promise.reject(error));
    }
    if (!placement.isClustered) return;
    const reports = await this.#reports();
    const strangers = reports.flatMap(({ self, running }) => {
      const stamp = new Map(record.progress).get(self);
      return stamp !== undefined && running?.runs.length && !hasStamp(running, stamp) ? [self] : [];
    });
    if (strangers.length > faults) throw foreignStore(volumes.errors, location, strangers);
    const origins = reports.flatMap((report) => report.origin ?? []);
    this.#origin = origins.find((one) => origins.filter((other) => other === one).length > faults);
  }

  /** Gives the group's origin to the stores of members that have started. After a failed write, the next start does. */
  async identify(locations: readonly StoreLocation[]): Promise<void> {
    const { disk, log } = this.#host;
    if (!this.#plan.placement.isClustered) this.#origin = await this.#prepared.originForJoin();
    else if (this.#origin === undefined) return;
    for (const location of locations) {
      if ((await readOrigin(location, disk)) !== undefined) continue;
      await replaceOrigin(location, (this.#origin ??= this.#host.randomId()), disk).catch((err: unknown) =>
        log.debug({ member: location.self, err }, 'cannot write the origin of a store'),
      );
    }
  }

  /** Returns one report for each other listed process that answers. */
  async #reports(): Promise<RecordReport[]> {
    const { protocol, group, placement } = this.#plan;
    const presences = await askPresences(this.#host);
    return placement.members.flatMap((self) => {
      const found = presences.find((each) => each.self === self && each.protocol === protocol && each.group === group);
      return self !== this.#host.process && isReport(found?.record) ? [{ ...found.record, self }] : [];
    });
  }
}
