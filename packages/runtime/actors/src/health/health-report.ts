/** The results of `system.health()` and `system.services()`. */

/** Options of `system.health`. */
export interface HealthOptions {
  /**
   * The longest wait for the nodes and services, in milliseconds. A member of a group gets about a third of it.
   *
   * @default 1000
   */
  readonly timeout?: number;
  /**
   * How long a handler must have been awaiting to count as stuck, in milliseconds.
   *
   * @default 10000, or `slowHandler` if that is longer
   */
  readonly stuckAfter?: number;
}

/**
 * The state of a part. `degraded` is a problem that leaves the process ready, such as a fault of another process.
 * `not-ready` makes it not ready. `failed` also makes it not live, because only a restart helps.
 */
export type HealthState = 'ok' | 'degraded' | 'not-ready' | 'failed';

/** The members of a group, as one process sees them. */
export interface GroupHealth {
  /** The members that count towards the majority. */
  readonly members: readonly string[];
  /** Those of them that have answered and can store data. */
  readonly available: readonly string[];
  /** How many of them the group needs. Absent if its protocol has no fixed quorum. */
  readonly quorum?: number;
  /** Whether `available` reaches `quorum`. Absent without `quorum`. */
  readonly hasMajority?: boolean;
  /** The leader, or null if there is none now. Absent if the protocol has no leader. */
  readonly leader?: string | null;
  /** Whether the members run in several processes. */
  readonly isClustered: boolean;
}

/** One part of a process, with its state and the reason for it. */
export interface HealthPart {
  /** What the part is. */
  readonly type: 'system' | 'node' | 'broker' | 'handlers' | 'service' | 'group' | 'store' | 'shards' | 'definitions';
  /** The kind of service that the part belongs to, such as `raft`. */
  readonly kind?: string;
  /** The name of the service, node or store. */
  readonly name: string;
  /** The node that the part was checked on. */
  readonly node: string;
  /** What the part means for the process. */
  readonly state: HealthState;
  /** A sentence for operators. Its wording may change. */
  readonly reason: string;
  /** Present if `type` is `group`. */
  readonly group?: GroupHealth;
}

/** The result of `system.health`. It is plain JSON. */
export interface Health {
  /** False if the process should be restarted. */
  readonly isLive: boolean;
  /** False while the process should get no traffic. It never waits for another process to start. */
  readonly isReady: boolean;
  /** Whether every part is `ok`. */
  readonly isHealthy: boolean;
  /** The parts, with the worst state first. */
  readonly parts: readonly HealthPart[];
}

/** A service that was started in this process, on any node. */
export interface RunningService {
  /** `raft`, `lock`, `entity` and so on, or the name given to `defineService`. */
  readonly kind: string;
  /** The `name` option of its `start`. */
  readonly name: string;
  /** The node on which `start` was called. */
  readonly node: string;
  /**
   * Resolves with the result of `status` on the handle that `start` returned.
   *
   * @param options `timeout` is in milliseconds, and defaults to 1,000.
   * @throws (rejects) TROUPE_STOPPED if the service has stopped, TROUPE_NODE_DOWN, TROUPE_ASK_TIMEOUT, and the errors
   * of the service's `status`.
   */
  status(options?: { readonly timeout?: number }): Promise<unknown>;
}
