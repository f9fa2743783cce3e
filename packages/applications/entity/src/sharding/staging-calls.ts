/** The main node's side of the calls that use a PostgreSQL store without the owner of an entity. */

import type { BareKernel } from '@troupe/actors/host';
import { stopped } from '../errors.ts';
import { type Namespace, register } from '../namespaces.ts';
import type { Intake } from '../store/postgres-intake.ts';
import type { Staging } from '../store/postgres-staging.ts';
import type { Coordinator } from './coordinator.ts';

export interface Poller {
  pollSoon(): void;
  /** Makes the process that is responsible for a type poll soon. */
  wake(type: string): void;
  /** Resolves with whether the rows for an entity, or without a key for the whole type, were taken in time. */
  untilTaken(type: string, key: string | undefined, timeout: number): Promise<boolean>;
}

export type StagingCalls = Pick<Intake, 'prepare' | 'view' | 'collect' | 'append'> &
  Pick<Staging, 'insert' | 'insertFirst'> &
  Pick<Coordinator, 'hasHostFor'> &
  Poller;

export type StagingMessage = {
  readonly op: 'entity-staging';
  readonly method: keyof StagingCalls;
  readonly args: readonly unknown[];
};

export function serveStaging(kernel: BareKernel, namespace: Namespace, started: () => Coordinator): void {
  const handle = (_from: number, { method, args }: StagingMessage): unknown => {
    const coordinator = started();
    const { store, poller, wrongStore } = coordinator;
    if (wrongStore !== undefined) throw wrongStore;
    const target = [coordinator, poller, store.staging, store.staging?.intake].find((each) => each && method in each);
    if (target === undefined) throw stopped();
    return Reflect.apply((target as StagingCalls)[method], target, args);
  };
  register<StagingMessage>(kernel, namespace, { 'entity-staging': { fields: [['args', Array.isArray]], handle } });
}
