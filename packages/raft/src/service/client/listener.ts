/**
 * The actor that receives the members' indications for a handle, on the handle's node. System snapshots name this definition by
 * its module URL, so the file must stay at this path.
 */
import { defineActor } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import type { RaftIndication } from '../../index.ts';

/** An event reported by a member, such as a new leader or configuration. */
export interface RaftEvent {
  /** The member that reports it. */
  readonly node: NodeId;
  readonly indication: RaftIndication;
}

/** The difference between the members that `start` was given and the cluster's configuration. */
export interface Misnamed {
  /** In the configuration, but not started. */
  readonly missing: readonly NodeId[];
  /** Started, but not in the configuration. */
  readonly idle: readonly NodeId[];
}

/** Delivers an event to a handle, and returns the errors that its watchers threw. */
type Deliver = (event: RaftEvent) => readonly unknown[];

/** Keyed by the listener's ref. A listener restored from a snapshot has a new ref, finds no handle, and stops. */
export const handlesByListener = new WeakMap<object, Deliver>();

export const RaftListener = defineActor(import.meta, 'RaftListener', {
  // Older snapshots hold a handle id here. It is no longer read.
  init: (handle: number) => ({ handle }),
  on: {
    indication(_state, event: RaftEvent, ctx): void {
      const deliver = handlesByListener.get(ctx.self);
      if (deliver === undefined) return void ctx.stop();
      // A watcher that throws must not affect the cluster or the other watchers.
      for (const error of deliver(event)) ctx.log.error({ err: error }, 'a watcher of Raft threw');
    },
    misnamed(_state, { missing, idle }: Misnamed, ctx): void {
      ctx.log.warn(
        { missing, idle },
        "the members that Raft was started with differ from the cluster's configuration: missing members are not running",
      );
    },
  },
});
