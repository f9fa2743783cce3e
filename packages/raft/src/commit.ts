/** From committed entries to the machine, and from its results to whoever proposed. @paper Raft §5.3, §5.4.2 */
import { assert, type RequestId } from '@troupe/protocol';
import { jointCommittedIndex } from '@troupe/quorum';
import { progressBy } from './compaction.ts';
import { type Entry, type LogIndex, weightOf } from './entry.ts';
import { entryAt, lastIndexOf, termAt } from './log.ts';
import type { CommittedCommand, RaftResult } from './machine.ts';
import { isBlank, isBlind } from './members.ts';
import type { AppliedPieces, Leadership, Step } from './state.ts';

/** The greatest index that a quorum has, as far as the leader knows; that alone does not commit it. */
export function quorumIndex({ state, rules }: Step, leadership: Leadership): LogIndex {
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

/** Whether the leader may take that index for committed now. */
export function committableIndex(step: Step, leadership: Leadership): LogIndex | undefined {
  const { durable, volatile } = step.state;
  const index = Math.min(quorumIndex(step, leadership), lastIndexOf(durable.log)) as LogIndex;
  if (index <= volatile.commitIndex) return undefined;
  return step.rules.mayCommit(termAt(durable.log, index), durable.term) ? index : undefined;
}

/** Entries in a batch for the machine. Each may be a block of hundreds of commands, and each of them may take a while. */
const APPLIED_AT_ONCE_MAX = 4;

/**
 * Everything up to this index is committed: the machine gets it, in small batches, so that others of its thread
 * go on in between: at a start that is the whole log. Gives the places of configurations among it, in order, for the caller to act on.
 */
export function commitTo(step: Step, index: LogIndex): readonly LogIndex[] {
  const { state, out } = step;
  const { durable, volatile, leadership, settings } = state;
  const first = (volatile.commitIndex + 1) as LogIndex;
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
      const isFull = commands.length === APPLIED_AT_ONCE_MAX || bytes + weight > settings.appendBytesMax;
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
    // Whatever becomes of the member, its machine lacks these from here on.
    volatile.isBlind = true;
    return;
  }
  const { index } = commands.at(-1) as CommittedCommand;
  const pieces = leadership === null ? NO_PIECES : takePieces(leadership, commands, index);
  if (pieces.length === 0) return out.apply({ kind: 'apply', commands });
  volatile.applying.push(pieces);
  out.apply({ kind: 'apply', commands }, 'apply');
}

/** The machine's results of a batch: those who proposed get theirs. */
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

/** The proposals, or parts of them, that this batch of commands up to `index` answers. */
function takePieces(leadership: Leadership, commands: readonly CommittedCommand[], index: LogIndex): AppliedPieces {
  const { proposals } = leadership;
  const pieces: { id: RequestId; last: LogIndex; offset: number; count: number; isComplete: boolean }[] = [];
  let place = 0;
  let done = 0;
  for (const { id, first, last } of proposals) {
    if (first > index) break;
    // The commands of a proposal follow one another; between proposals there may be entries that are none.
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
