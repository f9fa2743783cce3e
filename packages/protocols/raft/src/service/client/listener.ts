/**
 * The actor that receives the members' indications for a handle, on the handle's node. System snapshots name this definition by
 * its module URL, so the file must stay at this path.
 */
import { defineActor } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { forwardEvent } from '@troupe/replication';
import type { RaftIndication } from '../../index.ts';

/** An event reported by a member, such as a new leader or configuration. */
export interface RaftEvent {
  /** The member that reports it. */
  readonly node: NodeId;
  readonly indication: RaftIndication;
}

export const RaftListener = defineActor(import.meta, 'RaftListener', {
  // Older snapshots hold a handle id here. It is no longer read.
  init: (handle: number) => ({ handle }),
  on: {
    indication: (_state, event: RaftEvent, ctx): void => forwardEvent(event, ctx),
    /** Unused. A snapshot restores only if its actors still have all their handlers. */
    misnamed(_state, _difference: unknown): void {},
  },
});
