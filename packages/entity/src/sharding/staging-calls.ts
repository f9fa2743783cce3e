/** The main node's side of the calls that use a PostgreSQL store without the owner of an entity. */

import type { BareKernel } from '@troupe/actors/host';
import { stopped } from '../errors.ts';
import { type Namespace, register } from '../namespaces.ts';
import type { OpenEntityStore } from '../store/entity-store.ts';
import type { Intake } from '../store/postgres-intake.ts';
import type { Staging } from '../store/postgres-staging.ts';

const OF_STAGING = ['insert', 'insertFirst', 'findFirst', 'backlog'] as const;

export interface StagingCalls
  extends Pick<Intake, 'prepare' | 'view' | 'collect' | 'collectAll' | 'reserve' | 'append'>,
    Pick<Staging, (typeof OF_STAGING)[number]> {
  /** Whether a process that is not stopping can host the entities of a type. */
  hasHost(type: string): boolean;
}

export type StagingMessage = {
  readonly op: 'entity-staging';
  readonly method: keyof StagingCalls;
  readonly args: readonly unknown[];
};

export function serveStaging(
  kernel: BareKernel,
  namespace: Namespace,
  started: () => { readonly store: OpenEntityStore; hasHostFor(type: string): boolean },
): void {
  const handle = (_from: number, { method, args }: StagingMessage): unknown => {
    const coordinator = started();
    if (method === 'hasHost') return coordinator.hasHostFor(args[0] as string);
    const { staging } = coordinator.store;
    const target = (OF_STAGING.includes(method as never) ? staging : staging?.intake) as StagingCalls | undefined;
    if (target === undefined) throw stopped();
    return Reflect.apply(target[method], target, args);
  };
  register<StagingMessage>(kernel, namespace, { 'entity-staging': { fields: [['args', Array.isArray]], handle } });
}
