/** The handle's side of versions: `upgrade`, `versions`, the checks of a start, and health. */
import { addCheck, createError, type Lifetime, limitedCall, type RequestOptions } from '@troupe/service-kit';
import {
  describeRange,
  type HandlerNames,
  hasVersion,
  mustHaveVersion,
  type Versions,
} from '@troupe/state-machine/internal';
import { describeConflict, editsBetween } from '../edits/code-claim.ts';
import { switchOf } from '../member-machine.ts';
import { Upgrade, type UpgradeOptions } from './upgrade.ts';
import { VersionGate } from './version-gate.ts';
import { answersIn, type Reports, type VersionReport } from './version-report.ts';
import { POLL_MILLISECONDS, stoppedIn, type VersionedGroup, VersionSurvey } from './version-survey.ts';

/** The versions of one member. */
export interface MemberVersionStatus {
  /** The version that the member runs. It is null for a witness, and for a new member that has no state yet. */
  readonly running: number | null;
  /** The oldest version for which its program has the code. */
  readonly oldest: number;
  /** The latest version for which its program has the code. */
  readonly latest: number;
  /** The oldest version that its store needs for a restart, or null if it needs none. */
  readonly oldestNeeded: number | null;
}

/** The result of `handle.versions`. */
export interface VersionStatus {
  /** The version that the group runs, or null if no member can tell. */
  readonly running: number | null;
  /** The oldest version that any store needs, or null if a member has no state or has not answered. Earlier versions can be deleted. */
  readonly oldestNeeded: number | null;
  /** Each member's own report, or the error from asking it. */
  readonly members: ReadonlyMap<string, MemberVersionStatus | Error>;
}

/** The methods with which a handle changes the version of its group. */
export interface Upgradable {
  /**
   * Switches the group to the latest version of this program, at one position of the log. It waits until every member has
   * the code, rehearses `migrate`, and resolves when the switch is in the members' snapshots. It is safe to repeat. On PBFT
   * with a roster, 2f + 1 parties must call it. With `dryRun`, it stops after the rehearsals.
   *
   * @returns the version that the group runs, or would run after a dry run
   * @throws (rejects) TROUPE_VERSION_NOT_YET, TROUPE_MIGRATE_FAILED, TROUPE_OPTION_INVALID, TROUPE_SERVICE_CANCELLED,
   * TROUPE_SERVICE_CLOSED. Nothing has changed, unless the error's kind is `outcome-unknown`.
   */
  upgrade(options?: UpgradeOptions): Promise<number>;
  /**
   * Returns the running version, the versions that each member has, and the oldest that a store still needs.
   *
   * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_SERVICE_TIMEOUT, TROUPE_SERVICE_CANCELLED, TROUPE_SERVICE_CLOSED
   */
  versions(options?: RequestOptions): Promise<VersionStatus>;
}

/** How long a start waits for the founding of a new group. It continues in the background. @units milliseconds */
const FOUNDING = { wait: 5_000, pause: 250 } as const;
const SWITCH_BYTES = 128;

/** Proposes a switch on Raft or Paxos. Only the leader accepts it. */
export const proposeToLeader: VersionedGroup['propose'] = (entry, reports, ask) => {
  const request = { kind: 'propose', commands: [{ data: switchOf(entry), bytes: SWITCH_BYTES }] };
  for (const member of reports.keys()) void ask(member, request);
  return undefined;
};

/** @internal The versions of a group, as one handle sees them. */
export class GroupVersions implements Upgradable {
  readonly gate: VersionGate;
  readonly #versions: Versions;
  readonly #group: VersionedGroup;
  readonly #survey: VersionSurvey;

  constructor(lifetime: Lifetime, versions: Versions, group: VersionedGroup) {
    this.#versions = versions;
    this.#group = group;
    this.#survey = new VersionSurvey(lifetime, group);
    this.gate = new VersionGate(versions, this.#survey);
  }

  /** The latest version that the group is known to run. */
  get running(): number | undefined {
    return this.#survey.running;
  }

  /** The handlers of a table at that version, if the members have reported them. */
  get handlers(): HandlerNames | undefined {
    return this.#survey.handlers;
  }

  /** Asks the members for the running version, until all have answered, the known one will do, or the time is up. */
  async refresh(options: RequestOptions, isStale: () => boolean): Promise<void> {
    const { lifetime } = this.#survey;
    let isOver = false;
    const ask = async (timeout: number): Promise<void> => {
      for (; !isOver && !lifetime.isClosed; await lifetime.host.sleep(POLL_MILLISECONDS)) {
        const reports = await this.#survey.all(timeout / 8);
        const current = answersIn(reports).filter(({ isReplaying }) => !isReplaying);
        if (!isStale() || current.length === reports.size) return;
      }
    };
    // The caller has an error of its own to report.
    await limitedCall(lifetime.host, 'a call', options, ask).catch(() => {});
    isOver = true;
  }

  async upgrade(options: UpgradeOptions = {}): Promise<number> {
    const commands = (member: string): boolean => !this.#group.hasRoster || this.#survey.local.includes(member);
    return await new Upgrade(this.#survey, this.#versions, options, commands).run();
  }

  async versions(options: RequestOptions = {}): Promise<VersionStatus> {
    const { host, name, isClosed } = this.#survey.lifetime;
    if (isClosed) throw createError('TROUPE_SERVICE_CLOSED', `The handle to '${name}' is closed.`, { name });
    return this.#statusOf(
      await limitedCall(host, 'handle.versions', options, (timeout) => this.#survey.all(timeout / 4)),
    );
  }

  /**
   * Checks that this program has the code of the running members and the group's version, and gives a new group the latest one.
   *
   * @param local the members of this process, including those that have yet to join
   * @param hasPeers whether other processes run members. Otherwise loading the stores has checked everything.
   * @throws (rejects) TROUPE_VERSION_MISSING, TROUPE_GROUP_MISMATCH
   */
  async start(local: readonly string[], hasPeers: boolean): Promise<void> {
    const survey = this.#survey;
    const { host } = survey.lifetime;
    const kind = this.#group.protocol;
    const hasVersions = this.#versions.latest > 1;
    survey.local = local;
    if (hasVersions) addCheck(survey.lifetime, kind, ({ timeout }) => this.#health(kind, timeout));
    if (local.length === 0 || !(hasVersions || hasPeers)) return;
    for (const deadline = host.now() + FOUNDING.wait; ; await host.sleep(POLL_MILLISECONDS)) {
      const reports = await survey.quick();
      this.#mustHaveCode(reports);
      if (hasPeers) await this.#mustShareCode(reports);
      // A party does not wait for the others to start.
      const isAlone = this.#group.hasRoster && answersIn(reports).length < survey.quorumOf(reports);
      if (!hasVersions || survey.running !== undefined || isAlone || host.now() >= deadline) break;
    }
    if (hasVersions) this.#foundLater();
  }

  /** Checks this program before it adds a member. @throws (rejects) TROUPE_VERSION_MISSING, TROUPE_GROUP_MISMATCH */
  async mustRunGroupVersion(): Promise<void> {
    const reports = await this.#survey.quick();
    if (this.#survey.running !== undefined) mustHaveVersion(this.#versions, this.#survey.running);
    await this.#mustShareCode(reports);
  }

  /** The `CodeGate` of each local member keeps it apart meanwhile. A party has none, so any edit counts. */
  async #mustShareCode(quorum: Reports): Promise<void> {
    const survey = this.#survey;
    const { code, hasRoster } = this.#group;
    if (!code?.isKnown) return;
    const [local] = answersIn(new Map([...quorum].filter(([id]) => survey.local.includes(id))));
    const own = { running: null, latest: this.#versions.latest, ...local, code: code.all };
    const generation = hasRoster ? 0 : Math.max(1, own.generation ?? 0);
    // The quorum may consist of edited members that have just started.
    const asksAll = !hasRoster && !own.generation;
    const asks = Array.from(quorum, async ([id, known]) => {
      const report = asksAll && known instanceof Error ? await survey.reportOf(id, { kind: 'version' }) : known;
      const isRival = !(report instanceof Error) && (report.generation ?? 0) >= generation;
      return isRival && editsBetween(own, report).length > 0 ? [[id, report] as [string, VersionReport]] : [];
    });
    const rival = (await Promise.all(asks)).flat()[survey.faults];
    if (rival === undefined) return;
    const { name } = survey.lifetime;
    const { problem, sameAs } = describeConflict(code, own, rival);
    throw createError('TROUPE_GROUP_MISMATCH', `Cannot start '${name}'. ${problem}`, {
      name,
      member: rival[0],
      sameAs,
    });
  }

  #mustHaveCode(reports: Reports): void {
    const { local, running } = this.#survey;
    const stopped = stoppedIn(new Map([...reports].filter(([id]) => local.includes(id))), 0);
    if (stopped !== undefined) throw stopped;
    // A minority may be behind a switch.
    const isCertain = answersIn(reports).length >= this.#survey.quorumOf(reports);
    if (running !== undefined && (isCertain || running > this.#versions.latest))
      mustHaveVersion(this.#versions, running);
  }

  #foundLater(): void {
    const survey = this.#survey;
    if (survey.running !== undefined || survey.lifetime.isClosed) return;
    const again = (): void => this.#foundLater();
    const cancel = survey.lifetime.host.after(FOUNDING.pause, () => {
      stopListening();
      survey.quick().then(again, again);
    });
    const stopListening = survey.lifetime.onClose(cancel);
  }

  #statusOf(reports: Reports): VersionStatus {
    const answers = answersIn(reports);
    const needed = answers.flatMap(({ oldestNeeded }) => oldestNeeded ?? []);
    // A member without a state may still receive a snapshot from before the last switch.
    const isComplete = needed.length + answers.filter(({ isWitness }) => isWitness).length === reports.size;
    const members = Array.from(reports, ([id, report]): [string, MemberVersionStatus | Error] => {
      if (report instanceof Error) return [id, report];
      const { running, oldest, latest, oldestNeeded } = report;
      return [id, { running, oldest, latest, oldestNeeded }];
    });
    return {
      running: this.#survey.running ?? null,
      oldestNeeded: isComplete && needed.length > 0 ? Math.min(...needed) : null,
      members: new Map(members),
    };
  }

  async #health(kind: string, timeout: number) {
    const { lifetime } = this.#survey;
    const reports = await this.#survey.all(timeout / 4);
    const { running, oldestNeeded } = this.#statusOf(reports);
    if (running === null) return {};
    const lines = Array.from(reports, ([id, report]) =>
      report instanceof Error ? `${id} does not report its versions` : `${id} has ${describeRange(report)}`,
    );
    const answers = answersIn(reports);
    const common = answers.length === reports.size ? Math.min(...answers.map(({ latest }) => latest)) : running;
    const lacksCode = answers.some((report) => !hasVersion(report, running));
    const sentences = [
      `The group runs version ${running}: ${lines.join(', ')}.`,
      oldestNeeded === null ? '' : ` The oldest version that a store needs is ${oldestNeeded}.`,
      common > running ? ` Every member has version ${common}, so call handle.upgrade().` : '',
    ];
    const state = common > running || lacksCode ? 'degraded' : 'ok';
    return {
      parts: [
        { type: 'service', kind, name: `${lifetime.name}: versions`, state, reason: sentences.join('') } as const,
      ],
    };
  }
}
