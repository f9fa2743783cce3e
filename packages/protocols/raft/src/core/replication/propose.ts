/** Appends proposed commands to the leader's log. */
import type { RequestId } from '@troupe/protocol';
import { plainCopy, plainSize, plainToBytes } from '@troupe/state-machine';
import { ENTRY_BYTES, type Entry, type LogIndex } from '../log/entry.ts';
import { lastIndexOf, lastTimeOf } from '../log/log.ts';
import { isLeaving } from '../membership/member-roles.ts';
import { COMMAND_BYTES_MAX } from '../options.ts';
import { reject, rejectForDisk } from '../requests/rejection.ts';
import type { Proposal } from '../requests/requests.ts';
import type { Step } from '../state.ts';
import { appendOwn, logTime } from './replication.ts';
import { replicateProposed } from './thrifty.ts';

/** The size limit of one proposal, which is copied and written in one step. @units bytes */
const PROPOSAL_BYTES_MAX = 1 << 26;
const PLAIN_COMMANDS = 'A command is not plain data. It may contain a Date, a class instance or a cycle.';

/** Appends all of the commands, or none. */
export function onPropose(step: Step, id: RequestId | null, commands: readonly Proposal[]): void {
  const { state } = step;
  const { durable, volatile, settings, leadership } = state;
  if (volatile.disk.failure !== null) return rejectForDisk(step, id, volatile.disk.failure);
  if (leadership === null) return reject(step, id, 'not-leader', 'This member is not the leader.');
  if (isLeaving(step, leadership)) {
    return reject(step, id, 'transferring', 'The leader is transferring leadership.');
  }
  const { term, log } = durable;
  const { commandBytesMax, uncommittedBytesMax } = settings;
  const time = logTime(step, leadership);
  const entries: Entry[] = [];
  let bytesInAll = 0;
  for (const { data, bytes: said } of commands) {
    // Do not trust the proposer's size. An entry too large for a disk or a message would block the log forever.
    const size = sizeOf(data, commandBytesMax + ENTRY_BYTES);
    if (size === null) return reject(step, id, 'malformed-request', PLAIN_COMMANDS);
    const bytes = Math.max(said, size - ENTRY_BYTES);
    if (bytes > commandBytesMax) {
      const got = bytes === said ? bytes : `${bytes} or more`;
      return reject(
        step,
        id,
        'command-too-large',
        `A command of ${got} bytes exceeds the limit of ${commandBytesMax}.`,
      );
    }
    bytesInAll += bytes;
    if (bytesInAll + commands.length * ENTRY_BYTES > PROPOSAL_BYTES_MAX)
      return reject(step, id, 'command-too-large', `The commands exceed ${PROPOSAL_BYTES_MAX} bytes in total.`);
    entries.push({ kind: 'command', term, time, bytes, data: asStored(data) });
  }
  // Entries that the followers have committed may still wait for the leader's disk. A proposal above the limit is
  // accepted if nothing waits.
  const waitingBytes = Math.max(leadership.uncommittedBytes, volatile.disk.appendingBytes);
  if (waitingBytes > 0 && waitingBytes + bytesInAll > uncommittedBytesMax) {
    const got = `${waitingBytes} and ${bytesInAll} more`;
    return reject(
      step,
      id,
      'too-many-outstanding',
      `At most ${uncommittedBytesMax} bytes may be uncommitted, but there are ${got}.`,
    );
  }
  const first = (lastIndexOf(log) + 1) as LogIndex;
  const pause = time - lastTimeOf(log);
  appendOwn(step, leadership, entries);
  if (id !== null) leadership.proposals.push({ id, first, last: lastIndexOf(log) });
  replicateProposed(step, leadership, bytesInAll, pause);
}

/**
 * `plainSize` counts characters, which may take three bytes each. Data that might exceed the disk's limit is measured
 * exactly.
 */
function sizeOf(data: unknown, most: number): number | null {
  const size = plainSize(data, most);
  if (size === null || size > most || 3 * size <= COMMAND_BYTES_MAX || data instanceof ArrayBuffer) return size;
  return Math.max(size, plainToBytes(data).length);
}

/**
 * Normalizes data as a disk would. Otherwise a restarted member would apply a Uint8Array where the others applied a
 * Buffer, and could diverge.
 */
function asStored(data: unknown): unknown {
  return typeof data !== 'object' || data instanceof ArrayBuffer ? data : plainCopy(data)?.copy;
}
