/**
 * Detects failed processes from their heartbeats and from the broker, without the view log.
 *
 * The broker closes the connection of a killed process, and then reports that its name has no subscriber. It reports the
 * same for a healthy process whose server has stopped. The report therefore counts only if the process has sent a
 * heartbeat from the same servers since this process last saw a change in them or in its own connection. It must also
 * last longer than a reconnect takes. A paused process keeps its connection, and so has the full `evictAfter`.
 */

import type { BrokerConnection, ProcessState } from '@troupe/actors';
import { type Heartbeat, PROCESSES_MAX } from '../../core/membership.ts';
import { connectOptionsOf } from '../broker/connect-options.ts';
import { subjectsOf } from '../broker/subjects.ts';
import type { ClusterTimers } from '../node/cluster-timers.ts';
import type { Settings } from '../settings.ts';

/** The checks per `evictAfter`. A heartbeat is due after four of them, and overdue after five. */
const CHECKS = 40;
const OVERDUE_CHECKS = 5;
/** The pauses between the requests that confirm the absence of a process. */
const CONFIRMATIONS = 5;
/** How long the broker may take to report that a subject has no subscriber, in milliseconds. */
const ABSENCE_TIMEOUT = 500;

/** How long `hasExited` watches a name, in milliseconds. A process that is running reconnects sooner. */
const EXIT_TIME = 2_000;

interface Contact {
  readonly process: string;
  receivedAt: number;
  /** The checks since the last heartbeat, without those before a failure of this process's connection. */
  missed: number;
  /** Whether the last heartbeat had this process's topology, and arrived after its last change. */
  sharesServers: boolean;
  isProbing: boolean;
}

export interface DetectorEvents {
  /** The state of a process has changed. */
  changed(): void;
  /** The broker reports a process as absent, which the other processes may not have noticed yet. */
  absent(incarnation: string): void;
}

export class ProcessDetector {
  private readonly connection: BrokerConnection;
  private readonly settings: Settings;
  private readonly timers: ClusterTimers;
  private readonly events: DetectorEvents;
  /** The processes that are not gone, by incarnation. */
  private readonly contacts = new Map<string, Contact>();
  private topology: BrokerConnection['topology'] = undefined;
  private isFlushing = false;

  constructor(connection: BrokerConnection, settings: Settings, timers: ClusterTimers, events: DetectorEvents) {
    this.connection = connection;
    this.settings = settings;
    this.timers = timers;
    this.events = events;
    connection.onStatus(({ type }) => {
      if (type === 'error') return;
      this.forgetServers();
      this.forgetMissed();
    });
  }

  /** The time between two calls of `check`, in milliseconds. */
  get interval(): number {
    return this.settings.evictAfter / CHECKS;
  }

  stateOf(incarnation: string): ProcessState {
    const contact = this.contacts.get(incarnation);
    return contact === undefined ? 'gone' : contact.missed >= CHECKS ? 'unresponsive' : 'present';
  }

  /** Handles the heartbeat of a peer. @param topology The id of the sender's topology, if it has reported one. */
  onHeartbeat({ process, incarnation }: Heartbeat, topology: unknown): void {
    const { contacts } = this;
    this.readTopology();
    const wasPresent = this.stateOf(incarnation) === 'present';
    if (!contacts.has(incarnation))
      for (const [id, other] of contacts)
        if (other.process === process || (contacts.size >= PROCESSES_MAX && other.missed >= CHECKS))
          contacts.delete(id);
    const sharesServers = topology !== undefined && topology === this.topology?.id;
    contacts.set(incarnation, { process, receivedAt: this.timers.now(), missed: 0, sharesServers, isProbing: false });
    if (!wasPresent) this.events.changed();
  }

  remove(incarnation: string): void {
    if (this.contacts.delete(incarnation)) this.events.changed();
  }

  /** Advances time by one interval. */
  check(): void {
    this.readTopology();
    const overdue: Contact[] = [];
    for (const [incarnation, contact] of this.contacts) {
      if (contact.missed < OVERDUE_CHECKS) contact.missed++;
      else {
        if (contact.missed < CHECKS) overdue.push(contact);
        this.suspect(incarnation);
      }
    }
    if (overdue.length > 0 && !this.isFlushing) void this.countMissed(overdue);
  }

  /** Asks the broker about a process. @param isReported Whether another process has found it absent, and has told all. */
  suspect(incarnation: string, isReported = false): void {
    const contact = this.contacts.get(incarnation);
    if (contact === undefined || contact.isProbing || !contact.sharesServers) return;
    contact.isProbing = true;
    void this.isGone(incarnation, contact, isReported).then((isGone) => {
      contact.isProbing = false;
      if (isGone && this.contacts.get(incarnation) === contact) this.remove(incarnation);
    });
  }

  /** Resolves with whether a name stays without a subscriber. It also works for a process that this one has never met. */
  async hasExited(process: string): Promise<boolean> {
    const { topology } = this.connection;
    const isKnown = (): boolean => this.contacts.values().some((contact) => contact.process === process);
    if (process === this.settings.process) return false;
    for (let confirmed = 0; !isKnown() && (await this.isAbsent(process)); confirmed++) {
      if (topology === undefined || topology !== this.connection.topology) return false;
      if (confirmed === CONFIRMATIONS) return true;
      await new Promise<void>((resolve) => this.timers.after(EXIT_TIME / CONFIRMATIONS, resolve));
    }
    return false;
  }

  /** A missed heartbeat counts only if the server answers, because this process may be the one that is cut off. */
  private async countMissed(overdue: readonly Contact[]): Promise<void> {
    this.isFlushing = true;
    const isConnected = await this.connection.flush(this.settings.peerTimeout);
    this.isFlushing = false;
    if (!isConnected) return this.forgetMissed();
    if (overdue.filter((contact) => ++contact.missed === CHECKS).length > 0) this.events.changed();
  }

  private async isGone(incarnation: string, contact: Contact, isReported: boolean): Promise<boolean> {
    const { timers } = this;
    // A process that has been without a connection for longer has a longer backoff.
    const { reconnectDelay } = connectOptionsOf(this.settings, 'main');
    const pause = Math.ceil(Math.max(2 * reconnectDelay, (timers.now() - contact.receivedAt) / 4) / CONFIRMATIONS);
    for (let confirmed = 0; await this.isAbsent(contact.process); confirmed++) {
      this.readTopology();
      if (!contact.sharesServers || this.contacts.get(incarnation) !== contact) return false;
      if (confirmed === CONFIRMATIONS) return true;
      if (confirmed === 0 && !isReported) this.events.absent(incarnation);
      await new Promise<void>((resolve) => timers.after(pause, resolve));
    }
    return false;
  }

  /** A request ends early and without a reply only if the subject has no subscriber. */
  private async isAbsent(process: string): Promise<boolean> {
    const start = this.timers.now();
    const subject = subjectsOf(this.settings.name).name(process);
    const replies = await this.connection.request(subject, 2 * ABSENCE_TIMEOUT, 1).catch(() => undefined);
    return replies?.length === 0 && this.timers.now() - start < ABSENCE_TIMEOUT;
  }

  private readTopology(): void {
    const { topology } = this.connection;
    if (topology !== this.topology) this.forgetServers();
    this.topology = topology;
  }

  private forgetServers(): void {
    for (const contact of this.contacts.values()) contact.sharesServers = false;
  }

  private forgetMissed(): void {
    for (const contact of this.contacts.values())
      if (contact.missed < CHECKS) contact.missed = Math.min(contact.missed, OVERDUE_CHECKS);
  }
}
