/** What one process knows about its group, merged from its stores and from the reports of other members. It does no I/O. */
import type { NodeId } from '@troupe/protocol';
import type { MemberRole } from '../members/member-group.ts';
import {
  type ByMember,
  type Decision,
  type GroupRecord,
  type History,
  hasStamp,
  type Intent,
  precedesJoin,
  type RecordReport,
  type Stamp,
} from './group-record.ts';

type Stored = Pick<GroupRecord, 'progress' | 'intents'>;

/** Beyond this number, the members that have been unchanged for longest are forgotten. */
const MEMBERS_MAX = 256;

export class GroupKnowledge {
  /** The last report of each reachable process, or of each store on threads. */
  readonly reports = new Map<NodeId, RecordReport>();
  readonly #progress = new Map<NodeId, Stamp>();
  readonly #intents = new Map<NodeId, Decision>();

  /** Returns the part that a member stores and sends. */
  storedBy(self: NodeId): Stored {
    return { progress: [...this.#progress].filter(([id]) => id !== self), intents: [...this.#intents] };
  }

  /** The machine of each running member of another process. */
  get machines(): Map<NodeId, string> {
    const running = [...this.reports.values()].filter(
      ({ self, running }) => running && this.intentOf(self) !== 'removed',
    );
    return new Map(running.flatMap(({ self, machine }) => (machine === undefined ? [] : [[self, machine]])));
  }

  get expected(): NodeId[] {
    return [...this.#intents.keys()].filter((id) => this.intentOf(id) === 'expected');
  }

  intentOf(member: NodeId): Intent | undefined {
    return this.#intents.get(member)?.intent;
  }

  intendedRoleOf(member: NodeId): MemberRole | undefined {
    const { intent, role } = this.#intents.get(member) ?? {};
    return role ?? (intent === 'expected' ? 'voter' : undefined);
  }

  decide(member: NodeId, intent: Intent, wall: number, role?: MemberRole): void {
    const revision = Math.max(Math.floor(wall), (this.#intents.get(member)?.revision ?? 0) + 1);
    remember(this.#intents, member, { intent, revision, ...(role && { role }) });
  }

  /** Adds the record of a store in this process. */
  load({ progress, intents }: Stored): void {
    for (const [id, stamp] of progress)
      if (stamp.count > (this.#progress.get(id)?.count ?? 0)) remember(this.#progress, id, stamp);
    this.#mergeIntents(intents);
  }

  /**
   * Adds a report. Only the sender's own stamp is taken, because only its history can show that the stamp is a later one.
   * A process without a store takes none: it may outlive the group, and meet another of the same name.
   */
  take(report: RecordReport, store: { readonly origin: string | undefined } | undefined): void {
    this.reports.set(report.self, report);
    if (isForeign(report, store?.origin)) return;
    this.#mergeIntents(report.intents);
    if (store !== undefined && report.running !== undefined) this.advance(report.self, report.running);
  }

  /** Remembers a member's last stamp, unless the history is that of an older copy or of a delayed report. */
  advance(member: NodeId, history: History): void {
    const known = this.#progress.get(member);
    const last = history.runs.at(-1);
    if (last === undefined || (last.run === known?.run && last.count <= known.count)) return;
    if (known === undefined || precedesJoin(history, known) || (last.count > known.count && hasStamp(history, known)))
      remember(this.#progress, member, { run: last.run, count: last.count, position: last.position });
  }

  /** Forgets a member whose release keeps no record, because that release may give it a new store. */
  forget(member: NodeId): void {
    this.reports.delete(member);
    this.#progress.delete(member);
  }

  /** Returns the members that remember a stamp which this history lacks. */
  witnessesAgainst(self: NodeId, origin: string | undefined, history: History): NodeId[] {
    const isWitness = (report: RecordReport): boolean =>
      !isForeign(report, origin) && report.progress.some(([id, stamp]) => id === self && !hasStamp(history, stamp));
    return [...this.reports.values()]
      .filter(isWitness)
      .map((report) => report.self)
      .sort();
  }

  /**
   * Returns the running members with another origin, if they are the majority.
   *
   * @param countsItself whether the member with this origin counts too, and so survives a tie
   */
  outnumbering(origin: string | undefined, countsItself: boolean): NodeId[] {
    const running = [...this.reports.values()].filter((report) => report.running !== undefined);
    const foreign = running.filter((report) => isForeign(report, origin));
    return 2 * foreign.length > running.length + Number(countsItself) ? foreign.map(({ self }) => self).sort() : [];
  }

  /** Returns the highest count that is known of a member, apart from the claims of `faults` processes. */
  highestCountOf(member: NodeId, faults: number): number {
    const counts = [...this.reports.values()].map(({ progress }) => new Map(progress).get(member)?.count ?? 0);
    return Math.max(counts.sort((a, b) => b - a)[faults] ?? 0, this.#progress.get(member)?.count ?? 0);
  }

  #mergeIntents(intents: ByMember<Decision>): void {
    for (const [id, decision] of intents)
      if (decision.revision > (this.#intents.get(id)?.revision ?? 0)) remember(this.#intents, id, decision);
  }
}

export const isForeign = (report: RecordReport, origin: string | undefined): boolean =>
  origin !== undefined && (report.origin ?? origin) !== origin;

function remember<T>(known: Map<NodeId, T>, member: NodeId, value: T): void {
  known.delete(member);
  known.set(member, value);
  if (known.size > MEMBERS_MAX) known.delete(known.keys().next().value as NodeId);
}
