/** Commands into the leader's log. */
import type { RequestId } from '@troupe/protocol';
import { plainCopy, plainSize, plainToBytes } from '@troupe/state-machine';
import { ENTRY_BYTES, type Entry, type LogIndex } from './entry.ts';
import { lastIndexOf, lastTimeOf } from './log.ts';
import { isLeaving } from './members.ts';
import { COMMAND_BYTES_MAX } from './options.ts';
import { refuse, refuseForDisk } from './refusal.ts';
import { appendOwn, logTime } from './replication.ts';
import type { Proposal } from './requests.ts';
import type { Step } from './state.ts';
import { replicateProposed } from './thrift.ts';

/** The entries of one, which are copied and written in one step. @units bytes */
const PROPOSAL_BYTES_MAX = 1 << 26;
const PLAIN_COMMANDS = 'commands that are plain data, got one that is not (a Date, a class instance, a cycle)';

/** All of the commands are appended, or none. */
export function onPropose(step: Step, id: RequestId | null, commands: readonly Proposal[]): void {
  const { state } = step;
  const { durable, volatile, settings, leadership } = state;
  if (volatile.disk.failure !== null) return refuseForDisk(step, id, volatile.disk.failure);
  if (leadership === null) return refuse(step, id, 'not-leader', 'the leader, got a member that is not');
  if (isLeaving(step, leadership)) {
    return refuse(step, id, 'transferring', 'a leader that stays, got one that hands over');
  }
  const { term, log } = durable;
  const { commandBytesMax, uncommittedBytesMax } = settings;
  const time = logTime(step, leadership);
  const entries: Entry[] = [];
  let bytesInAll = 0;
  for (const { data, bytes: said } of commands) {
    // What no disk or no message takes would stand in the log, and be refused at each try: so the proposer is not believed.
    const size = sizeOf(data, commandBytesMax + ENTRY_BYTES);
    if (size === null) return refuse(step, id, 'malformed-request', PLAIN_COMMANDS);
    const bytes = Math.max(said, size - ENTRY_BYTES);
    if (bytes > commandBytesMax) {
      const got = bytes === said ? bytes : `${bytes} or more`;
      return refuse(step, id, 'command-too-large', `a command of at most ${commandBytesMax} bytes, got one of ${got}`);
    }
    bytesInAll += bytes;
    if (bytesInAll + commands.length * ENTRY_BYTES > PROPOSAL_BYTES_MAX)
      return refuse(step, id, 'command-too-large', `commands of at most ${PROPOSAL_BYTES_MAX} bytes in all, got more`);
    entries.push({ kind: 'command', term, time, bytes, data: asStored(data) });
  }
  // What others have committed may still wait for this member's own disk. What is too much by itself may go alone.
  const waitingBytes = Math.max(leadership.uncommittedBytes, volatile.disk.appendingBytes);
  if (waitingBytes > 0 && waitingBytes + bytesInAll > uncommittedBytesMax) {
    const got = `${waitingBytes} and ${bytesInAll} more`;
    return refuse(step, id, 'too-many-outstanding', `at most ${uncommittedBytesMax} bytes that wait, got ${got}`);
  }
  const first = (lastIndexOf(log) + 1) as LogIndex;
  const pause = time - lastTimeOf(log);
  appendOwn(step, leadership, entries);
  if (id !== null) leadership.proposals.push({ id, first, last: lastIndexOf(log) });
  replicateProposed(step, leadership, bytesInAll, pause);
}

/** `plainSize` counts characters, of which each may take three bytes: what might be too much for a disk so is written out. */
function sizeOf(data: unknown, most: number): number | null {
  const size = plainSize(data, most);
  if (size === null || size > most || 3 * size <= COMMAND_BYTES_MAX || data instanceof ArrayBuffer) return size;
  return Math.max(size, plainToBytes(data).length);
}

/** 1. A command holds a Buffer; 2. a member is started again, and reads an Uint8Array; 3. its machine does otherwise than the others. */
function asStored(data: unknown): unknown {
  return typeof data !== 'object' || data instanceof ArrayBuffer ? data : plainCopy(data)?.copy;
}
