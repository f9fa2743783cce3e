/** Told by the members what they indicate, in the thread of the handle: who leads, and how the configuration changes. */
import { defineActor } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import type { RaftIndication } from '@troupe/raft';

export interface RaftEvent {
  /** Which member says so. */
  readonly node: NodeId;
  readonly indication: RaftIndication;
}

/** Where a start named others than the members: those that it left out, and those that have no part in the cluster. */
export interface Misnamed {
  readonly missing: readonly NodeId[];
  readonly idle: readonly NodeId[];
}

/** Gives what went wrong. */
type Tell = (event: RaftEvent) => readonly unknown[];

const handles = new Map<number, Tell>();
/** Others than in another process: a listener that goes on from a snapshot has lost its handle, and must not find another. */
let next = Math.floor(Math.random() * 2 ** 50);

/** @returns what the listener is spawned with, in this thread */
export function listening(tell: Tell): number {
  handles.set(++next, tell);
  return next;
}

export function listensNoMore(handle: number): void {
  handles.delete(handle);
}

export const RaftListener = defineActor(import.meta, 'RaftListener', {
  init: (handle: number) => ({ handle }),
  on: {
    indication({ handle }, event: RaftEvent, ctx): void {
      const tell = handles.get(handle);
      if (tell === undefined) return void ctx.stop();
      // Who watches is no part of the cluster: it goes on whatever they do.
      for (const error of tell(event)) ctx.log.error({ err: error }, 'a watcher of Raft threw');
    },
    misnamed(_state, { missing, idle }: Misnamed, ctx): void {
      ctx.log.warn(
        { missing, idle },
        'Raft was started with others than the members of its cluster: the missing have a part in it, and do not run',
      );
    },
  },
});
