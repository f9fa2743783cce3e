/** The JSON that the server sends to the page. The page imports these types, so this module imports nothing. */

/** The parameters of a request. */
export type Params = Readonly<Record<string, string | undefined>>;

/** The rows on a page of a list. */
export const PAGE_SIZE = 50;

/** A value of the application. It is absent if the process hides state. */
export interface Shown {
  readonly label: string;
  readonly value?: unknown;
}

/** Anything that has values of the application. */
export interface WithValues {
  readonly id: string;
  readonly type: string;
  readonly values: readonly Shown[];
}

export interface Service {
  readonly kind: string;
  readonly name: string;
  /** The node that started it. */
  readonly node: string;
}

/** Counts are totals, and the page computes the rates. A node that did not answer has no `cpu` and no `heap`. */
export interface NodeSample {
  readonly name: string;
  readonly isUp: boolean;
  readonly messages: number;
  readonly depth: number;
  readonly restarts: number;
  readonly crashes: number;
  /** Milliseconds of CPU time since the thread started. */
  readonly cpu?: number;
  readonly heap?: number;
  readonly actors?: number;
}

export interface Incident {
  readonly at: number;
  readonly type: string;
  readonly subject: string;
  readonly text: string;
}

export interface HealthRow {
  readonly type: string;
  readonly kind?: string;
  readonly name: string;
  readonly state: string;
  readonly reason: string;
}

export interface ProcessOverview {
  /** Changes when the program restarts. Actor ids and terms are comparable only within one run. */
  readonly run: string;
  /** A monotonic time in milliseconds, at which `nodes` were read. */
  readonly at: number;
  readonly access: { readonly state: boolean; readonly actions: boolean; readonly trace: boolean };
  readonly nodes: readonly NodeSample[];
  /** The worst state first. */
  readonly health: readonly HealthRow[];
  readonly services: readonly Service[];
  readonly incidents: readonly Incident[];
  readonly deadLetters: number;
}

export interface Overview {
  readonly cluster: string | null;
  /** The process that serves the page comes first. */
  readonly processes: readonly {
    readonly name: string;
    readonly overview?: ProcessOverview;
    readonly error?: string;
  }[];
}

export interface ActorName {
  readonly node: string;
  readonly id: string;
  readonly type: string;
  readonly name?: string | undefined;
}

export interface ActorRow extends ActorName {
  readonly status: string;
  readonly rate: number;
  readonly depth: number;
  readonly restarts: number;
  readonly hasChildren: boolean;
}

export interface ActorList {
  readonly rows: readonly ActorRow[];
  readonly total: number;
  /** The nodes whose actors are left out, because they did not answer. */
  readonly missing: readonly string[];
}

export interface Children {
  readonly rows: readonly ActorRow[];
  readonly hasMore: boolean;
}

export interface ActorDetail extends ActorRow, WithValues {
  readonly parent: { readonly node: string; readonly id: string } | null;
  readonly restart: string;
  readonly capacity: number | null;
  readonly handlers: readonly string[];
  readonly timers: readonly string[];
  /** The actor belongs to a service, so its state is never shown. */
  readonly isInternal: boolean;
}

export interface DeadLetters {
  readonly counts: Readonly<Record<string, number>>;
  readonly total: number;
  readonly rows: readonly (WithValues & { at: number; message: string; reason: string; sender: string | null })[];
}

/** A member of a group. One that did not answer has the role `unreachable` and no numbers. */
export interface Member {
  readonly id: string;
  readonly role: string;
  readonly node?: string | undefined;
  readonly process?: string | undefined;
  readonly term?: number;
  /** On PBFT, the number of member changes, if there was one. Terms are comparable only within one epoch. */
  readonly epoch?: number | undefined;
  /** A witness votes, but never leads. */
  readonly isWitness?: true | undefined;
  /** The end of the log, and how much of it is committed. */
  readonly last?: number;
  readonly committed?: number;
  readonly problem?: string | undefined;
  /** Absent if the member's process did not answer, or has not opted in. */
  readonly detail?: MemberDetail | undefined;
}

/** The part of a member that only its own process reports. */
export interface MemberDetail extends WithValues {
  readonly isIsolated: boolean;
}

export interface Group extends Service {
  /** `raft`, `paxos`, `pbft`, or `service` for a user's protocol. */
  readonly protocol: string;
  readonly members: readonly Member[];
  readonly error?: string;
}

export interface Groups {
  readonly groups: readonly Group[];
  readonly total: number;
}

export interface RingMember {
  readonly id: string;
  readonly role: string;
  readonly replicas: number;
  readonly keys?: number;
  readonly hints?: number;
  readonly transfer?: { readonly done: number; readonly total: number; readonly keys: number };
}

export interface Ring {
  readonly epoch: number;
  readonly copies: number;
  readonly members: readonly RingMember[];
  /** For each partition, the index in `members` of its first owner, or -1 if it has none. */
  readonly owners: readonly number[];
  /** The partitions whose owners are changing. */
  readonly moving: readonly number[];
  readonly lost: number;
}

export interface HeldLock {
  readonly key: string;
  readonly token: number;
  readonly owner: string;
  readonly ttl: number;
  readonly waiters: readonly string[];
  readonly waiting: number;
}

/** A page of a list. `next` is the `after` of the following page. */
export interface Page<Row> {
  readonly rows: readonly Row[];
  readonly next: string | null;
}

export interface EntityList extends Page<string> {
  readonly types: readonly string[];
  readonly type: string | null;
}

export interface EntityDetail extends WithValues {
  readonly version: number;
  readonly bytes: number;
  readonly inbox: number;
  readonly outbox: number;
  readonly setAside: number;
  readonly reminders: readonly { name: string; handler: string; dueAt: number; repeats: string; failures: number }[];
}

/** A saga or a run of a workflow. */
export interface RunRow {
  readonly id: string;
  readonly type: string;
  readonly status: string;
  readonly startedAt: number;
  readonly endedAt: number | undefined;
}

export interface RunList extends Page<RunRow> {
  readonly types: readonly string[];
  readonly statuses: readonly string[];
}

export interface RunStep {
  readonly name: string;
  readonly status: string;
  readonly failures: number;
  readonly startedAt?: number | undefined;
  readonly endedAt?: number | undefined;
  readonly dueAt?: number | undefined;
  readonly error?: string | undefined;
}

export interface RunDetail extends RunRow, WithValues {
  readonly steps: readonly RunStep[];
  /** The number of earlier steps that are left out. */
  readonly omitted: number;
  readonly error?: string | undefined;
  /** How often the run has continued as new. */
  readonly generation?: number | undefined;
  readonly canRetry: boolean;
  readonly canCancel: boolean;
}

export interface QueueRow {
  readonly name: string;
  readonly ready: number;
  readonly active: number;
  readonly delayed: number;
  readonly dead: number;
  readonly completed: number;
  readonly isPaused: boolean;
}

export interface QueueDetail {
  readonly isPaused: boolean;
  /** How long the first message has been due, in milliseconds. */
  readonly oldestAge: number;
  readonly counts: Readonly<Record<string, number>>;
}

/** A message of a queue that has not finished. */
export interface QueuedMessage extends WithValues {
  readonly attempts: number;
  readonly enqueuedAt: number;
  readonly runAt: number | undefined;
  readonly priority: number;
  readonly orderingKey: string | undefined;
}

export interface ScheduleRow {
  readonly id: string;
  readonly cron: string;
  readonly timeZone: string;
  readonly overlap: string;
  readonly nextAt: number;
}

/** A dead letter of a queue. */
export interface FailedMessage extends WithValues {
  readonly attempts: number;
  readonly failedAt: number;
  readonly error: string;
}

export interface Recording {
  /** Identifies the diagram. */
  readonly id: string;
  readonly title: string;
  readonly events: number;
  /** The nodes of which events are missing. */
  readonly incomplete: readonly string[];
}
