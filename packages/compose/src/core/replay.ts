/** Lets a core notice, without a host, that its stored calls no longer do what they did. */
import { type AnyShape, clonePlain, type Effects } from '@troupe/protocol';
import { reportProblem } from '@troupe/protocol/internal';
import { plainToBytes } from '@troupe/state-machine';
import type { HandlerReply } from './outcome.ts';

type Out = Pick<Effects<AnyShape>, 'ignore'>;

const REMEDY = 'start the previous code, stop it cleanly, and then deploy this code';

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

/** Logs the edit without degrading health, because it may be harmless. */
export function reportEdit(out: Out, member: string): void {
  const detail = `The member ${member} replays stored calls, and its code has changed since they were made. If that changes their effect, kill the process and start the previous code.`;
  reportProblem(out, 'code', detail);
  reportProblem(out, 'code');
}

export function reportDifference(out: Out, member: string, isRepeated: boolean): void {
  const advice = isRepeated
    ? `The next clean stop makes the new results permanent. To keep the earlier ones, kill the process, ${REMEDY}.`
    : `To keep the earlier results, ${REMEDY}. To accept the new ones, restart this code twice.`;
  const detail = `The member ${member} replayed its writes, and got other results than it had acknowledged. Its code has changed, or is not deterministic. ${advice}`;
  reportProblem(out, 'results', detail);
}
