/** The messages that the pool sends to a thread through piscina. */

import type { WorkBytes } from '@troupe/actors';

/** A task's function, as the pool names it to its threads. */
export interface TaskFunction {
  readonly id: number;
  readonly url: string;
  readonly name: string;
}

/** The part of an input that a batch's memory cannot hold. Such a task is alone in its batch. */
export interface PostedInput {
  readonly bytes: Uint8Array | undefined;
  readonly moved: WorkBytes['moved'];
}

export type ThreadRequest =
  | { readonly op: 'start'; readonly memory: SharedArrayBuffer; readonly handoff: SharedArrayBuffer }
  /** The reply is the encoded error, if the import has failed. */
  | { readonly op: 'import'; readonly url: string }
  /** The reply is the result that the batch's memory could not hold, if there is one. It ends its batch. */
  | ({ readonly op: 'run'; readonly input: PostedInput | undefined } & TaskFunction);

export type ThreadReply = WorkBytes | undefined;

/** Returns the size of the buffers in a message. */
export const postedBytes = ({ bytes, moved }: PostedInput): number =>
  moved.reduce((sum, { byteLength }) => sum + byteLength, bytes?.length ?? 0);
