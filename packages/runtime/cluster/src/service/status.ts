/** The status of a cluster: each process reports its protocol groups, and a client collects the reports. */

import type { Broker, ClusterMember, GroupAnnouncement, GroupStatus, Kernel } from '@troupe/actors';
import { currentProcess, Receptionist } from '@troupe/actors/host';
import { compareIds, isTroupeError } from '@troupe/protocol';
import { connectOptionsOf } from './broker/connect-options.ts';
import { decodeRecord, isFields, memberOf } from './broker/records.ts';
import { subjectsOf } from './broker/subjects.ts';
import { ViewLog } from './broker/view-log.ts';
import { bestViews, type GroupWithoutMajority, type Majority, majoritiesOf, readMajorities } from './majorities.ts';
import { ClusterTimers } from './node/cluster-timers.ts';
import type { Settings } from './settings.ts';

/** A process's part in a protocol group. */
export interface GroupReport {
  /** The protocol, such as `raft`. */
  readonly protocol: string;
  /** The name of the group. */
  readonly name: string;
  /** The id of the member in that process. */
  readonly member?: string;
  /** The member's state. */
  readonly status: GroupStatus;
}

/** One process in the result of `clusterStatus`. */
export interface ProcessStatus extends ClusterMember {
  /** `up` is in the view and has answered, `unresponsive` has not answered, and `joining` is not in the view. */
  readonly state: 'up' | 'unresponsive' | 'joining';
  /** The protocol groups that have a member in the process. */
  readonly groups: readonly GroupReport[];
}

/** The result of `clusterStatus`. */
export interface ClusterStatus {
  /** The name of the cluster. */
  readonly cluster: string;
  /** The number of the latest view, or null if the view log is unavailable. */
  readonly view: number | null;
  /** The processes, sorted by name. */
  readonly processes: readonly ProcessStatus[];
  /** The groups in which no process that has answered sees a majority, sorted by name. Absent if there are none. */
  readonly groupsWithoutMajority?: readonly GroupWithoutMajority[];
  /** With `allMembers`: the groups that have a majority, but also an unavailable voter. Absent if there are none. */
  readonly groupsWithMissingMembers?: readonly GroupWithoutMajority[];
}

/** What `clusterStatus` checks in addition. */
export interface ClusterStatusChecks {
  /** Adds `groupsWithMissingMembers`. An evicted process is not listed, so only this shows its absence. @default false */
  readonly allMembers?: boolean;
}

/** Actors that are registered under this key report groups through their `status` handler. */
const GROUPS_KEY = 'troupe/groups';
/** How long a process waits for the state of a group, in milliseconds. */
const GROUP_TIMEOUT = 1_000;
/** How long the client waits for reports, in milliseconds. */
const REPORT_TIMEOUT = 1_500;
/** The earliest wire version whose reports are read, so that an operator can inspect a cluster before an upgrade. */
const OLDEST_REPORT = 1;

/** Reads the membership view and asks every process for its protocol groups, without joining the cluster. */
export async function readStatus(
  settings: Settings,
  real: Broker,
  checks?: ClusterStatusChecks,
): Promise<ClusterStatus> {
  const broker = currentProcess()?.host.broker ?? real;
  const connection = await broker.connect(connectOptionsOf(settings, 'status'));
  const readView = new ViewLog(connection, settings, REPORT_TIMEOUT).read().then(
    ({ view }) => view,
    (error) => (isTroupeError(error) ? error : undefined),
  );
  const processes = new Map<string, ProcessStatus>();
  const majorities: Majority[] = [];
  // If the request fails, the members are shown as unresponsive.
  const replies = await connection.request(subjectsOf(settings.name).status, REPORT_TIMEOUT, Infinity).catch(() => []);
  for (const reply of replies) {
    const report = readReport(settings.name, reply);
    if (report === undefined) continue;
    processes.set(report.process.incarnation, report.process);
    for (const majority of report.majorities) majorities.push(majority);
  }
  const view = await readView;
  await connection.close();
  if (view instanceof Error) throw view;
  for (const member of view?.members ?? []) {
    const report = processes.get(member.incarnation);
    processes.set(
      member.incarnation,
      report ? { ...report, state: 'up' } : { ...member, state: 'unresponsive', groups: [] },
    );
  }
  const sorted = [...processes.values()].sort((a, b) => compareIds(a.process, b.process));
  const groups = bestViews(majorities);
  const lacking = groups.filter(({ available, quorum }) => available.length < quorum);
  const incomplete = groups.filter(
    (group) => !lacking.includes(group) && group.available.length < group.members.length,
  );
  return {
    cluster: settings.name,
    view: view?.number ?? null,
    processes: sorted,
    ...(lacking.length > 0 && { groupsWithoutMajority: lacking }),
    ...(checks?.allMembers === true && incomplete.length > 0 && { groupsWithMissingMembers: incomplete }),
  };
}

/** Returns what a process reports about its groups. */
export async function groupsOf(
  kernel: Kernel,
  process: string,
  announced: Iterable<GroupAnnouncement>,
): Promise<{ readonly groups: GroupReport[]; readonly majorities: Majority[] }> {
  const [groups, majorities] = await Promise.all([
    membersOf(kernel, announced),
    majoritiesOf(kernel, process, GROUP_TIMEOUT),
  ]);
  return { groups, majorities };
}

/** Returns the members in this process, with their current state. */
async function membersOf(kernel: Kernel, announced: Iterable<GroupAnnouncement>): Promise<GroupReport[]> {
  const late = new Promise<undefined>((resolve) =>
    kernel.use(ClusterTimers).after(GROUP_TIMEOUT, () => resolve(undefined)),
  );
  const inTime = (get: () => unknown): Promise<unknown> =>
    Promise.race([
      Promise.resolve()
        .then(get)
        .catch(() => undefined),
      late,
    ]);
  const actors = kernel.use(Receptionist).listOwn(GROUPS_KEY);
  const groups = await Promise.all([
    ...Array.from(announced, async (group) => ({ ...group, status: await inTime(() => group.status?.()) })),
    ...actors.map((ref) => inTime(() => (ref.ask as { status(): unknown }).status())),
  ]);
  return groupReports(groups.flat());
}

function readReport(
  cluster: string,
  bytes: Uint8Array,
): { process: ProcessStatus; majorities: Majority[] } | undefined {
  try {
    const record = decodeRecord(cluster, bytes, OLDEST_REPORT);
    const process = { ...memberOf(record), state: 'joining', groups: groupReports(record['groups']) } as const;
    return { process, majorities: readMajorities(record['majorities']) };
  } catch {
    return undefined;
  }
}

/** Keeps the valid groups, and the status values that are text, numbers or flags. */
function groupReports(groups: unknown): GroupReport[] {
  return (Array.isArray(groups) ? groups.filter(isFields) : []).flatMap(({ protocol, name, member, status }) => {
    if (typeof protocol !== 'string' || typeof name !== 'string') return [];
    const entries = Object.entries(isFields(status) ? status : {});
    const values = entries.filter(([, value]) => ['string', 'number', 'boolean'].includes(typeof value));
    return {
      protocol,
      name,
      ...(typeof member === 'string' && { member }),
      status: Object.fromEntries(values) as GroupStatus,
    };
  });
}
