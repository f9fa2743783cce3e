/** Passes committed entries to the machine, and the machine's results to the proposers. @paper Raft §5.3, §5.4.2 */
import { assert, type RequestId } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { jointCommittedIndex } from '@troupe/quorum';
import { progressBy } from '../log/compaction.ts';
import { type Entry, type LogIndex, weightOf } from '../log/entry.ts';
import { entryAt, lastIndexOf, termAt } from '../log/log.ts';
import type { CommittedCommand, RaftResult } from '../machine/machine.ts';
import { isBlank, isBlind } from '../membership/member-roles.ts';
import type { AppliedPieces, Leadership, Step } from '../state.ts';

/** Returns the highest index that the leader knows a quorum to have stored. That alone does not make it committed. */
function quorumIndex({ state, rules }: Step, leadership: Leadership): LogIndex {
  const { durable, volatile, settings } = state;
  const { voters, outgoing } = rules.configurationInForce(volatile.configurations, volatile.commitIndex).configuration;
  const own = rules.ownMatchIndex(durable.log, volatile.disk);
  const { peers } = leadership;
  return jointCommittedIndex(voters, outgoing, (node) => {
    if (node === settings.self) return own;
    for (const peer of peers) if (peer.node === node) return peer.matchIndex;
    return 0;
  }) as LogIndex;
}

/** Returns the index that the leader may commit now, or undefined if there is nothing new. */
export function committableIndex(step: Step, leadership: Leadership): LogIndex | undefined {
  const { durable, volatile } = step.state;
  const index = Math.min(quorumIndex(step, leadership), lastIndexOf(durable.log)) as LogIndex;
  if (index <= volatile.commitIndex) return undefined;
  return step.rules.mayCommit(termAt(durable.log, index), durable.term) ? index : undefined;
}

/** The most entries in one batch for the machine. Each entry may be a block of hundreds of commands. */
const APPLY_BATCH_MAX = threshold('raft.commit.applyBatchMax', 4, [1, 2]);

/**
 * Commits everything up to `index`. The machine gets the commands in small batches so that it does not block its
 * thread, which matters at startup, when the whole log is applied.
 *
 * @returns the indices of the configuration entries that were committed, in order
 */
export function commitTo(step: Step, index: LogIndex): readonly LogIndex[] {
  const { state, out } = step;
  const { durable, volatile, leadership, settings } = state;
  const first = (volatile.commitIndex + 1) as LogIndex;
  assert(index <= lastIndexOf(durable.log), 'only entries of the log to be committed', { index });
  volatile.commitIndex = index;
  volatile.lastApplied = index;
  let commands: CommittedCommand[] = [];
  let bytes = 0;
  const configurations: LogIndex[] = [];
  const hasMachine = !isBlind(step);
  for (let at = first; at <= index; at = (at + 1) as LogIndex) {
    const entry = entryAt(durable.log, at) as Entry;
    const weight = weightOf(entry);
    volatile.progress += progressBy(settings, weight);
    if (leadership !== null) leadership.uncommittedBytes -= weight;
    if (entry.kind === 'command') {
      assert(!hasMachine || !isBlank(entry), 'a member with a machine to have all commands', { index: at });
      const isFull = commands.length === APPLY_BATCH_MAX.value || bytes + weight > settings.appendBytesMax;
      if (isFull && commands.length > 0) {
        apply(step, commands);
        commands = [];
        bytes = 0;
      }
      commands.push({ index: at, time: entry.time, data: entry.data });
      bytes += weight;
    } else if (entry.kind === 'configuration') configurations.push(at);
  }
  if (commands.length > 0) apply(step, commands);
  if (commands.length > 0 && hasMachine && volatile.isNextAwaited) {
    volatile.isNextAwaited = false;
    out.indicate({ kind: 'applied', index });
  }
  return configurations;
}

function apply(step: Step, commands: readonly CommittedCommand[]): void {
  const { state, out } = step;
  const { volatile, leadership } = state;
  if (isBlind(step)) {
    // From now on the machine lacks these commands, even if the member stops being a witness.
    volatile.isBlind = true;
    return;
  }
  const { index } = commands.at(-1) as CommittedCommand;
  const pieces = leadership === null ? NO_PIECES : takePieces(leadership, commands, index);
  if (pieces.length === 0) return out.apply({ kind: 'apply', commands });
  volatile.applying.push(pieces);
  out.apply({ kind: 'apply', commands }, 'apply');
}

/** Replies to the proposers with the machine's results for one batch. */
export function onApplied({ state, out }: Step, result: Extract<RaftResult, { kind: 'applied' }>): void {
  const { volatile } = state;
  const pieces = volatile.applying.shift() ?? NO_PIECES;
  for (const { id, last, offset, count, isComplete } of pieces) {
    const part = result.results.slice(offset, offset + count);
    if (!isComplete) {
      for (const one of part) volatile.partialResults.push(one);
      continue;
    }
    const results = volatile.partialResults.length === 0 ? part : [...volatile.partialResults, ...part];
    volatile.partialResults = [];
    out.reply(id, { kind: 'committed', index: last, results });
  }
}

const NO_PIECES: AppliedPieces = [];

/** Returns the proposals, or parts of proposals, that this batch of commands up to `index` answers. */
function takePieces(leadership: Leadership, commands: readonly CommittedCommand[], index: LogIndex): AppliedPieces {
  const { proposals } = leadership;
  const pieces: { id: RequestId; last: LogIndex; offset: number; count: number; isComplete: boolean }[] = [];
  let place = 0;
  let done = 0;
  for (const { id, first, last } of proposals) {
    if (first > index) break;
    // A proposal's commands are consecutive. Other kinds of entries may lie between proposals.
    while (place < commands.length && (commands[place] as CommittedCommand).index < first) place++;
    const offset = place;
    const begin = (commands[offset] as CommittedCommand).index;
    const count = Math.min(last, index) - begin + 1;
    place += count;
    const isComplete = last <= index;
    pieces.push({ id, last, offset, count, isComplete });
    if (isComplete) done++;
  }
  if (done > 0) proposals.splice(0, done);
  return pieces;
}
