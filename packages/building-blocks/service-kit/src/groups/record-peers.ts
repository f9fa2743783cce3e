/** The reports of a group's other processes, which travel in the requests and replies of their presence actors. */
import type { NodeId } from '@troupe/protocol';
import type { Cancel, ClientHost } from '../client-host.ts';
import { isReport, type RecordReport } from './group-record.ts';
import type { GroupName } from './member-actors.ts';
import { askPresence, findPresences, type PresenceRef, watchPresences } from './presence.ts';

/** Receives the report of a process, or undefined if its release keeps no record. */
export type ReportListener = (process: NodeId, report: RecordReport | undefined) => void;

/** How a process exchanges reports with the other processes of its group. */
export type ReportChannel = Pick<RecordPeers, 'forgetProcesses' | 'watch' | 'exchange'>;

export class RecordPeers {
  readonly #host: ClientHost;
  readonly #name: GroupName;
  /** Whether each presence that has answered belongs to this group. */
  readonly #isPeer = new WeakMap<PresenceRef, boolean>();
  #refs: readonly PresenceRef[] | undefined;

  constructor(host: ClientHost, name: GroupName) {
    this.#host = host;
    this.#name = name;
  }

  /** Makes the next exchange search the cluster. A search waits for processes that have crashed recently. */
  forgetProcesses(): void {
    this.#refs = undefined;
  }

  /** Keeps the list of processes current, and calls `onAppeared` when one starts or becomes reachable again. */
  watch(onAppeared: () => void): Cancel {
    return watchPresences(this.#host, (refs) => {
      const before = this.#refs ?? [];
      this.#refs = refs;
      if (refs.some((ref) => !before.includes(ref) && this.#isPeer.get(ref) !== false)) onAppeared();
    });
  }

  /**
   * Sends a report to the group's processes and collects theirs. Returns whether all have answered. Never rejects.
   *
   * @param only the one process to ask
   */
  async exchange(
    record: RecordReport | undefined,
    timeout: number,
    listener: ReportListener,
    only?: NodeId,
  ): Promise<boolean> {
    const { protocol, group } = this.#name;
    const ask = async (ref: PresenceRef): Promise<boolean> => {
      const answer = await askPresence(this.#host, ref, record && { protocol, group, record }, timeout);
      if (answer === undefined) return false;
      const isPeer = answer.protocol === protocol && answer.group === group;
      this.#isPeer.set(ref, isPeer);
      const isValid = isReport(answer.record) && answer.record.self === answer.self;
      if (isPeer && (isValid || answer.record === undefined)) listener(answer.self, answer.record);
      return true;
    };
    const refs = this.#refs ?? (await findPresences(this.#host).catch(() => []));
    this.#refs ??= refs;
    const isAsked = (ref: PresenceRef): boolean =>
      this.#isPeer.get(ref) !== false && (only === undefined || this.#host.processOf(ref) === only);
    return (await Promise.all(refs.filter(isAsked).map(ask))).every(Boolean);
  }
}
