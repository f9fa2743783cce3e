/** The actor that receives the members' indications on a handle's node and passes them to the handle. */
import { defineActor } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { forwardEvent } from '@troupe/replication';
import type { PaxosIndication } from '../index.ts';

/** An event that a member reports. */
export interface PaxosEvent {
  /** The member that reports it. */
  readonly node: NodeId;
  readonly indication: PaxosIndication;
}

export const PaxosListener = defineActor(import.meta, 'PaxosListener', {
  init: (_none: null) => ({}),
  on: { indication: (_state, event: PaxosEvent, ctx): void => forwardEvent(event, ctx) },
});
