/** The actor that receives the replicas' indications on a handle's node and passes them to the handle. */
import { defineActor } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { forwardEvent, GroupEvents } from '@troupe/replication';
import type { Lifetime } from '@troupe/service-kit';
import type { PbftIndication } from '../index.ts';

/** An event that one replica reports. A faulty replica may report events that did not happen. */
export interface PbftEvent {
  /** The replica that reports the event. */
  readonly node: NodeId;
  readonly indication: PbftIndication;
}

export const PbftListener = defineActor(import.meta, 'PbftListener', {
  // Older snapshots hold a handle id here. It is no longer read.
  init: (id: string) => ({ id }),
  on: { indication: (_state, event: PbftEvent, ctx): void => forwardEvent(event, ctx) },
});

export const openEvents = (lifetime: Lifetime): Promise<GroupEvents<PbftEvent>> =>
  GroupEvents.open(lifetime, PbftListener, '');
