/** Runs the membership core over the broker: heartbeats on subjects, and views in a stream. */

import { type BrokerConnection, type Kernel, plainError } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import * as core from '../../core/membership.ts';
import { FeatureLevels, isTooOld, tooOld } from '../broker/feature-levels.ts';
import { decodeRecord, encodeRecord, type Fields, heartbeatOf, WIRE_VERSION } from '../broker/records.ts';
import { type Subjects, subjectsOf } from '../broker/subjects.ts';
import { ViewLog } from '../broker/view-log.ts';
import { ClusterTimers } from '../node/cluster-timers.ts';
import type { Settings } from '../settings.ts';

export interface MembershipEvents extends Pick<core.MembershipEffects, 'view' | 'peerUp' | 'peerDown' | 'ended'> {
  /** A peer has sent a heartbeat. The record has its further fields. */
  onPeerHeartbeat(heartbeat: core.Heartbeat, record: Fields): void;
  /** Reports the lowest feature level in the cluster, whether or not it has changed. */
  onFeatureLevel(level: number): void;
}

/** The heartbeats per `evictAfter`. */
const EVICT_TICKS = 10;
/** How long a new process waits for the first heartbeats of the others, in milliseconds. */
const GREETING_TIMEOUT = 250;
/** The same, for members that are connected to the broker. */
const BUSY_GREETING_TIMEOUT = 2_000;
/** The same, if the view has members of another release. They answer only once per heartbeat interval. */
const FOREIGN_GREETING_TIMEOUT = 1_250;
/** The least time between two answers to incompatible heartbeats, in milliseconds. */
const ANSWER_INTERVAL = 100;
/** How long a process that stops waits for the view without it, in milliseconds. */
const LEAVE_TIMEOUT = 2_000;

export class MembershipDriver {
  readonly state: core.Membership;
  private readonly kernel: Kernel;
  private readonly connection: BrokerConnection;
  private readonly settings: Settings;
  private readonly subjects: Subjects;
  private readonly log: ViewLog;
  private readonly levels: FeatureLevels;
  /** Whether the other processes have had time to answer the first heartbeat. */
  private hasGreeted = false;
  /** Whether a view or a peer has shown which releases are in the cluster. */
  private knowsLevels = false;
  private readonly effects: core.MembershipEffects;
  private readonly events: MembershipEvents;
  private readonly timers: ClusterTimers;
  /** Set after meeting a process or a view of another cluster, or of an incompatible release. */
  private incompatibility: Error | undefined = undefined;
  /** When this process last answered the heartbeat of such a process. */
  private answeredAt = Number.NEGATIVE_INFINITY;
  private readonly startedAt: number;
  /** The error of the last request to the log, if it failed. */
  private logError: unknown = undefined;

  constructor(
    kernel: Kernel,
    connection: BrokerConnection,
    settings: Settings,
    self: core.Member,
    events: MembershipEvents,
  ) {
    this.kernel = kernel;
    this.timers = kernel.use(ClusterTimers);
    this.startedAt = this.timers.now();
    this.connection = connection;
    this.settings = settings;
    this.subjects = subjectsOf(settings.name);
    this.levels = new FeatureLevels(self);
    this.log = new ViewLog(connection, settings, Math.max(1_000, 2 * this.interval), this.levels);
    this.state = core.createMembership(self, EVICT_TICKS);
    this.events = events;
    this.effects = {
      ...events,
      heartbeat: (heartbeat, to) => this.publish(heartbeat, to),
      request: (id, proposal) => void this.request(id, proposal),
    };
  }

  private get interval(): number {
    return this.settings.evictAfter / EVICT_TICKS;
  }

  /**
   * Starts to send heartbeats, and waits for a view with this process. If the view log is unavailable, it logs a warning
   * and joins later, because actors and protocols do not need the view.
   *
   * @throws (rejects) TROUPE_CLUSTER_VERSION, TROUPE_CLUSTER_MISMATCH
   */
  async join(): Promise<void> {
    const { connection, subjects, state, timers } = this;
    for (const subject of [subjects.heartbeats, subjects.heartbeatsFor(state.self.incarnation)])
      connection.subscribe(subject, (data) => this.onHeartbeat(data));
    timers.every(this.interval, () => {
      this.updateLevels(this.interval);
      core.onTick(state, this.effects);
    });
    core.onTick(state, this.effects);
    const timeout = this.hasViewLog ? this.settings.connectTimeout : GREETING_TIMEOUT;
    const isPeer = ({ incarnation }: core.Member): boolean =>
      incarnation === state.self.incarnation || state.contacts.get(incarnation)?.isPeer === true;
    await timers.pollUntil(() => state.phase !== 'joining' || this.incompatibility !== undefined, timeout);
    const haveGreeted = await timers.pollUntil(() => state.view.members.every(isPeer), GREETING_TIMEOUT);
    if (!haveGreeted && this.settings.role === 'host') {
      // A host would take the shards of a member that is only busy. That member greets before it answers this request,
      // which ends immediately if the member has no connection.
      const late = state.view.members.filter((member) => !isPeer(member));
      await Promise.all(
        late.map(({ process }) => connection.request(subjects.name(process), BUSY_GREETING_TIMEOUT, 1)),
      );
    }
    if (this.incompatibility !== undefined) throw this.incompatibility;
    this.hasGreeted = true;
    this.updateLevels(0);
    if (state.phase !== 'joining') return;
    const reason = this.hasViewLog ? plainError(this.logError ?? 'timeout').message : 'it is not enabled on the server';
    this.kernel.host.log.warn(
      { reason },
      `${this.settings.broker.viewStore} is unavailable, so this process is not in the membership view yet`,
    );
  }

  async leave(): Promise<void> {
    const { state, effects } = this;
    if (state.phase === 'joined') {
      core.leave(state, effects);
      await this.timers.pollUntil(() => this.state.phase === 'ended', LEAVE_TIMEOUT);
    }
    core.abandon(state, effects);
  }

  /** Sends an extra heartbeat to all processes, with further fields. */
  announce(fields: Fields): void {
    const { self, view, phase } = this.state;
    const { process, incarnation } = self;
    this.publish({ ...fields, process, incarnation, view: view.number, isLast: phase === 'ended' }, undefined);
  }

  private get hasViewLog(): boolean {
    return this.connection.info.hasStreams || this.settings.streams?.domain !== undefined;
  }

  private updateLevels(elapsed: number): void {
    if (!this.hasGreeted) return;
    const { self, view, contacts } = this.state;
    const present = new Set([self, ...view.members].map(({ incarnation }) => incarnation));
    for (const [incarnation, { isPeer }] of contacts) if (isPeer) present.add(incarnation);
    this.knowsLevels ||= view.number > 0 || present.size > 1 || !this.hasViewLog;
    this.levels.update(present, elapsed);
    this.reportLevel();
  }

  private reportLevel(): void {
    if (this.knowsLevels) this.events.onFeatureLevel(this.levels.lowest);
  }

  private onHeartbeat(bytes: Uint8Array): void {
    const { state } = this;
    try {
      const record = decodeRecord(this.settings.name, bytes);
      const heartbeat = heartbeatOf(record);
      if (isTooOld(record['level'])) return this.reject(heartbeat, record['level']);
      // Lower the level before any node learns of the sender.
      this.levels.onHeartbeat(heartbeat, record);
      this.reportLevel();
      core.onHeartbeat(state, heartbeat, this.effects);
      if (state.contacts.get(heartbeat.incarnation)?.isPeer) this.events.onPeerHeartbeat(heartbeat, record);
    } catch (error) {
      this.kernel.refusals.add('a heartbeat', { err: error });
      const now = this.timers.now();
      if (!this.isIncompatible(error) || now - this.answeredAt < ANSWER_INTERVAL) return;
      // Answer, so that the other process fails to start instead of running alone.
      this.answeredAt = now;
      this.announce({});
    }
  }

  /** The sender never becomes a peer. Of the two processes, the one that is starting fails. */
  private reject({ process, incarnation, isLast }: core.Heartbeat, level: unknown): void {
    if (isLast) return;
    const { name } = this.settings;
    this.incompatibility = tooOld(name, process, level);
    if (!this.hasGreeted) return;
    this.kernel.refusals.add('a heartbeat', { err: this.incompatibility });
    // Earlier releases accept any higher level. Only a wire version that they do not know makes their start fail.
    this.connection.publish(this.subjects.heartbeatsFor(incarnation), encodeRecord(name, {}, WIRE_VERSION + 1));
  }

  private isIncompatible(error: unknown): boolean {
    if (!isTroupeError(error, 'TROUPE_CLUSTER_VERSION') && !isTroupeError(error, 'TROUPE_CLUSTER_MISMATCH'))
      return false;
    this.incompatibility = error;
    return true;
  }

  /** Waits for a heartbeat of another release, so that a process that fails to start does not change its view. */
  private async findsForeignProcess(): Promise<boolean> {
    const left = this.startedAt + FOREIGN_GREETING_TIMEOUT - this.timers.now();
    return (
      !this.hasGreeted && left > 0 && (await this.timers.pollUntil(() => this.incompatibility !== undefined, left))
    );
  }

  private publish(heartbeat: core.Heartbeat, to: string | undefined): void {
    const { connection, subjects } = this;
    const subject = to === undefined ? subjects.heartbeats : subjects.heartbeatsFor(to);
    const fields = { ...heartbeat, ...this.levels.announced, topology: connection.topology?.id };
    connection.publish(subject, encodeRecord(this.settings.name, fields));
  }

  private async request(id: number, proposal: core.LogEntry | undefined): Promise<void> {
    let last: core.LogEntry | undefined;
    try {
      last = await (proposal === undefined ? this.log.read() : this.log.append(proposal));
      if (this.log.hasForeignMembers && (await this.findsForeignProcess())) last = undefined;
      // A process that cannot join may still be able to read, and must keep the reason.
      if (proposal !== undefined || this.state.phase !== 'joining') this.logError = undefined;
    } catch (error) {
      if (!this.isIncompatible(error) && this.logError === undefined && this.state.phase === 'joined')
        this.kernel.host.log.warn({ reason: plainError(error).message }, 'cannot read or change the membership view');
      this.logError = error;
    }
    this.reportLevel();
    core.onLogResult(this.state, id, last, this.effects);
  }
}
