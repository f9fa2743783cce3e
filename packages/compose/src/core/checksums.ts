/** The checksums of code and results in stored calls. In a service, `ReplayCheck` acts on a replay that differs. */
import { type AnyShape, clonePlain, type Effects } from '@troupe/protocol';
import { reportProblem } from '@troupe/protocol/internal';
import { plainToBytes } from '@troupe/state-machine';
import type { HandlerReply } from './outcome.ts';

type Out = Pick<Effects<AnyShape>, 'ignore'>;

/** Returns the FNV-1a hash of plain data. Records hold it, so it must never change. */
export function checksumOf(value: unknown): number {
  const bytes = plainToBytes(value);
  let hash = 0x811c9dc5 | 0;
  for (let at = 0; at < bytes.length; at++) hash = Math.imul(hash ^ (bytes[at] as number), 0x01000193);
  return hash;
}

/** It leaves out the messages of errors, which can change with the version of Node.js. */
export function checksumOfResults(replies: readonly HandlerReply[]): number {
  const results = replies.map((reply) => ('error' in reply ? reply.error.code : reply.value));
  // The clone gives every object a prototype, as a restart in memory or in the simulator does.
  return results.every((result) => result === undefined) ? 0 : checksumOf(clonePlain(results));
}

/** For a core without a service. It logs the edit without degrading health, because it may be harmless. */
export function reportEdit(out: Out, member: string): void {
  const detail = `The member ${member} replays stored calls, and its code has changed since they were made. If that changes their effect, kill the process and start the previous code.`;
  reportProblem(out, 'code', detail);
  reportProblem(out, 'code');
}

/** For a core without a service. */
export function reportDifference(out: Out, member: string): void {
  reportProblem(
    out,
    'results',
    `The member ${member} replayed its writes, and got other results than it had acknowledged.`,
  );
}
