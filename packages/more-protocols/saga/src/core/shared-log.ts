/**
 * A saga log that several orchestrators share, as a deterministic state machine for a replicated group.
 *
 * One orchestrator at a time holds a lease on the log. Each grant starts a new epoch, and the log rejects writes from
 * earlier epochs. Safety depends only on the epoch. The lease only decides when a standby may take over.
 */

/** The state of one shared log. `Value` is the stored form of a saga. */
export interface SharedLog<Value> {
  epoch: number;
  /** The name of the orchestrator that was granted the current epoch. */
  holder: string;
  /** When the lease ends, in log time. */
  expiresAt: number;
  readonly sagas: Map<string, Value>;
}

/** A command of a shared log. `lease` is how long the lease lasts from now. */
export type SharedLogCommand<Value> =
  /** Starts an epoch if the lease has ended. After a restart, the holder need not wait for its own lease. */
  | { readonly kind: 'claim'; readonly holder: string; readonly isRestart: boolean; readonly lease: number }
  /** Replaces or removes sagas, and renews the lease. A lease of 0 releases the log. */
  | {
      readonly kind: 'write';
      readonly epoch: number;
      readonly writes: readonly (readonly [id: string, value: Value | null])[];
      readonly lease: number;
    };

/** Returns an empty log that no orchestrator holds. */
export function createSharedLog<Value>(): SharedLog<Value> {
  return { epoch: 0, holder: '', expiresAt: 0, sagas: new Map() };
}

/** Applies a command. Returns the caller's epoch, or `null` if another orchestrator holds the log. */
export function applyToSharedLog<Value>(
  log: SharedLog<Value>,
  command: SharedLogCommand<Value>,
  now: number,
): number | null {
  if (command.kind === 'claim') {
    if (now < log.expiresAt && !(command.isRestart && command.holder === log.holder)) return null;
    log.epoch++;
    log.holder = command.holder;
  } else {
    if (command.epoch !== log.epoch) return null;
    for (const [id, value] of command.writes) {
      if (value === null) log.sagas.delete(id);
      else log.sagas.set(id, value);
    }
  }
  log.expiresAt = now + command.lease;
  return log.epoch;
}
