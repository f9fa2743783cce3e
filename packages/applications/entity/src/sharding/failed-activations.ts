/** Handles an entity that cannot be activated. It moves if another host has the code for it. Otherwise its calls fail, and its saved work waits. */

import type { Activation } from '../activation/activation.ts';
import { peekRecord } from '../data/record.ts';
import type { Need } from '../routing/placement.ts';
import { type Lease, Outcome } from '../routing/protocol.ts';
import type { StoreClient } from './store-client.ts';

export class FailedActivations {
  private readonly store: StoreClient;
  /** Rejects the entity's calls, and removes it. */
  private readonly fail: (activation: Activation, error: unknown) => void;
  /** Stops serving a shard. `error` is undefined if another owner has claimed it. */
  private readonly lose: (lease: Lease, error: unknown) => void;
  /** The types that have been due although they are not listed. */
  private readonly orphans = new Set<string>();

  constructor(store: StoreClient, fail: FailedActivations['fail'], lose: FailedActivations['lose']) {
    this.store = store;
    this.fail = fail;
    this.lose = lose;
  }

  onFailed(activation: Activation, record: Uint8Array | undefined, error: unknown): void {
    const { type, surroundings, phase } = activation;
    const version = (record && peekRecord(type.name, record)?.version) ?? 0;
    const isListed = surroundings.types.has(type.name);
    if (isListed && (phase !== 'loading' || version <= type.version)) return this.giveUp(activation, record, error);
    const need = { type: type.name, ...(isListed && { version }) };
    void surroundings.codeWaits
      .whileMoving(need, () => activation.isClosed)
      .then(() => activation.isClosed || this.giveUp(activation, record, error, need));
  }

  private giveUp(activation: Activation, record: Uint8Array | undefined, err: unknown, need?: Need): void {
    const { name } = activation.type;
    if (!this.orphans.has(name)) activation.log.error({ err }, 'an entity could not be activated');
    if (!activation.surroundings.types.has(name)) this.orphans.add(name);
    const wakeUps = activation.calls.arrived.filter(({ kind, payload }) => kind === null && payload === undefined);
    if (record === undefined || wakeUps.length === 0) return this.fail(activation, err);
    // The entity stays in the table meanwhile, so that no other activation saves it.
    const lease: Lease = [activation.shard, activation.epoch];
    this.store.postpone(activation, record, need).then(
      (isAccepted) => {
        if (!isAccepted) return this.lose(lease, undefined);
        for (const work of wakeUps) work.answer([Outcome.Value, true]);
        this.fail(activation, err);
      },
      (error: unknown) => this.lose(lease, error),
    );
  }
}
