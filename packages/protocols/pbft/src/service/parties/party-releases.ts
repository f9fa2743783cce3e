/**
 * Finds out whether the replicas of a roster can use a feature of a newer release. Parties have no cluster that knows
 * their releases, so the handle asks each replica. A machine records its first use of the feature in its state. From then
 * on the reports of f+1 replicas are enough, so a party that is down or lies cannot switch the feature off.
 */
import { FEATURE_LEVEL_MIN, featureLevelOf, type Release } from '@troupe/actors/internal';
import type { NodeId } from '@troupe/protocol';
import { askCheck } from '@troupe/replication/internal';
import { createError, type Lifetime } from '@troupe/service-kit';
import type { PbftSettings } from '../../index.ts';
import type { ReplicaEndpoint } from '../replica.ts';
import { fieldsOf } from '../reports.ts';

/** A replica's answer to `table-format`. Release 0.5 sends only `isUpgraded`, and 0.4 rejects the request. */
export interface ReleaseReport {
  /** Whether the machine's state already has the newer format. */
  readonly isUpgraded: boolean;
  readonly level: number;
  /** Whether the replica has never executed a command. */
  readonly isEmpty: boolean;
  /** Whether it has yet to execute commands from before its restart. */
  readonly isReplaying: boolean;
}

/** @internal The parties that keep a group from using a feature. */
export interface Obstacles {
  /** The parties whose last answer came from an earlier release. */
  readonly older: readonly string[];
  /** The parties that have never answered this handle. */
  readonly unreachable: readonly string[];
}

type Group = Pick<PbftSettings, 'nodes' | 'faults' | 'quorum'>;

/** @units milliseconds */
const SURVEY = { timeout: 1_000, interval: 1_000, pause: 100 } as const;
/** A replay may need a new request to finish, so calls wait for it during only this many surveys. */
const REPLAY_SURVEYS_MAX = 20;

/** @internal The releases of a group's parties, as one handle knows them. */
export class PartyReleases {
  /** Whether a correct replica has confirmed that the group uses the feature. */
  isUpgraded = false;
  /** Whether a quorum has answered since the handle opened. Before that, no call can succeed. */
  hasQuorum = false;
  readonly #lifetime: Lifetime;
  readonly #group: Group;
  readonly #replicas: ReadonlyMap<NodeId, ReplicaEndpoint>;
  /** The last answer of each party, which still counts while the party is down. */
  readonly #reports = new Map<NodeId, ReleaseReport>();
  #survey: Promise<void> | undefined;
  #pause: Promise<void> | undefined;
  #replaySurveys = 0;
  #isWatching = false;

  constructor(lifetime: Lifetime, group: Group, replicas: ReadonlyMap<NodeId, ReplicaEndpoint>) {
    this.#lifetime = lifetime;
    this.#group = group;
    this.#replicas = replicas;
  }

  /** Whether a quorum has no commands in an earlier format. */
  get isNewGroup(): boolean {
    return this.#count(({ isEmpty, isUpgraded }) => isEmpty || isUpgraded) >= this.#group.quorum;
  }

  /** Returns undefined if the last answers allow the features of a release. */
  obstaclesTo(release: Release): Obstacles | undefined {
    if (this.isUpgraded) return undefined;
    const older = [...this.#reports].flatMap(([id, { level }]) => (level < featureLevelOf(release) ? [id] : [])).sort();
    const unreachable = this.#group.nodes.filter((id) => !this.#reports.has(id));
    return older.length + unreachable.length === 0 ? undefined : { older, unreachable };
  }

  /** Returns the retryable error for a call that needs a release. */
  errorFor(action: string, release: Release, { older, unreachable }: Obstacles): Error {
    const causes = [
      ...older.map((id) => `${id} runs an earlier release`),
      ...unreachable.map((id) => `${id} has not answered, so its release is unknown`),
    ];
    const message = `Cannot ${action} until every party of '${this.#lifetime.name}' runs Troupe ${release} or later: ${causes.join('; ')}. Upgrade or start these parties, and try again.`;
    return createError('TROUPE_SERVICE_FEATURE_UNAVAILABLE', message, { release, older, unreachable });
  }

  /** Asks every party. Concurrent calls share one survey. Never rejects. */
  survey(): Promise<void> {
    this.#survey ??= this.#askAll().finally(() => (this.#survey = undefined));
    return this.#survey;
  }

  /** Like `survey`, but pauses afterwards if no quorum has answered, so that a caller can repeat it. */
  async reachesQuorum(): Promise<boolean> {
    await this.survey();
    if (this.hasQuorum) return true;
    this.#pause ??= this.#lifetime.host.sleep(SURVEY.pause).finally(() => (this.#pause = undefined));
    await this.#pause;
    return false;
  }

  /** Repeats the survey in the background until the parties allow a release. */
  watch(release: Release): void {
    if (this.#isWatching) return;
    this.#isWatching = true;
    const repeat = async (): Promise<void> => {
      if (this.#lifetime.isClosed) return;
      await this.survey();
      if (this.obstaclesTo(release) !== undefined) this.#lifetime.host.after(SURVEY.interval, repeat);
    };
    void repeat();
  }

  async #askAll(): Promise<void> {
    const { host } = this.#lifetime;
    const { nodes, faults, quorum } = this.#group;
    const upgraded = Promise.withResolvers<void>();
    const answers = nodes.map(async (id) => {
      const request = { kind: 'table-format' };
      const reply = await askCheck<unknown, object>(host, this.#replicas.get(id), request, { timeout: SURVEY.timeout });
      if (reply !== undefined) this.#reports.set(id, reportIn(reply));
      this.isUpgraded ||= this.#count(({ isUpgraded }) => isUpgraded) > faults;
      if (this.isUpgraded) upgraded.resolve();
    });
    await Promise.race([Promise.all(answers), upgraded.promise]);
    this.hasQuorum ||=
      this.isUpgraded ||
      this.#reports.size === nodes.length ||
      this.#count(({ isReplaying }) => !isReplaying) >= quorum ||
      (this.#reports.size >= quorum && ++this.#replaySurveys > REPLAY_SURVEYS_MAX);
  }

  #count(matches: (report: ReleaseReport) => boolean): number {
    return [...this.#reports.values()].filter(matches).length;
  }
}

function reportIn(reply: unknown): ReleaseReport {
  const { isUpgraded, level, isEmpty, isReplaying } = fieldsOf(reply);
  const implied = isUpgraded === undefined ? FEATURE_LEVEL_MIN : featureLevelOf('0.5');
  return {
    isUpgraded: isUpgraded === true,
    level: typeof level === 'number' ? level : implied,
    isEmpty: isEmpty === true,
    isReplaying: isReplaying === true,
  };
}
