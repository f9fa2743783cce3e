/**
 * The termination protocol of three-phase commit, with which participants decide without their coordinator.
 *
 * The first participant that answers a poll becomes the backup coordinator. It moves the others to its own state, waits,
 * and then decides by that state. Its successor therefore decides the same if it crashes in turn.
 *
 * A participant that does not answer within one timeout is taken to have crashed. If it is only slow or partitioned,
 * there can be two backups with different decisions.
 *
 * @paper Skeen: Nonblocking commit protocols (SIGMOD 1981), §5
 */
import type { NodeId } from '@troupe/protocol';
import type { Decision } from '../messages.ts';

/** @internal A message between the participants of three-phase commit. */
export type TerminationMessage =
  | { readonly kind: 'state-request' }
  /** The sender is running and undecided. */
  | { readonly kind: 'state'; readonly isRecovered: boolean }
  | { readonly kind: 'move'; readonly isCommittable: boolean }
  /** The outcome, sent only after it is durable. */
  | { readonly kind: 'decision'; readonly decision: Decision };

/** @internal The volatile state of a participant that has voted yes. */
export interface Termination {
  readonly self: NodeId;
  /** In order of rank. */
  readonly participants: readonly NodeId[];
  /** Whether it has restarted since its vote. It may have missed a move, so it cannot act as the backup. */
  readonly isRecovered: boolean;
  isCommittable: boolean;
  /** Whether it has taken part in termination. It then rejects the coordinator's precommit. */
  hasBegun: boolean;
  step: 'waiting' | 'polling' | 'moving';
  /** The answers to the current poll: whether each sender is recovered. */
  readonly answers: Map<NodeId, boolean>;
}

type Send = (to: NodeId, message: TerminationMessage) => void;

/** @param recovered the durable phase of a participant that has restarted */
export function terminationOf(
  self: NodeId,
  participants: readonly NodeId[],
  recovered?: 'prepared' | 'precommitted',
): Termination {
  const isRecovered = recovered !== undefined;
  const isCommittable = recovered === 'precommitted';
  return { self, participants, isRecovered, isCommittable, hasBegun: isRecovered, step: 'waiting', answers: new Map() };
}

/** Returns whether the participant accepts the coordinator's precommit. */
export function precommit(termination: Termination): boolean {
  if (!termination.hasBegun) termination.isCommittable = true;
  return !termination.hasBegun;
}

export function onTerminationMessage(
  termination: Termination,
  from: NodeId,
  message: Exclude<TerminationMessage, { kind: 'decision' }>,
  send: Send,
): void {
  const { isRecovered, step } = termination;
  termination.hasBegun = true;
  if (message.kind === 'state-request') send(from, { kind: 'state', isRecovered });
  else if (message.kind === 'state') termination.answers.set(from, message.isRecovered);
  else if (!isRecovered && step !== 'moving') termination.isCommittable = message.isCommittable;
}

/** Takes the next step. Returns the decision, or undefined if it must be called again after one timeout. */
export function onTerminationTimeout(termination: Termination, send: Send): Decision | undefined {
  const { self, participants, isRecovered, isCommittable, step, answers } = termination;
  const others = participants.filter((node) => node !== self);
  const before = participants.slice(0, participants.indexOf(self));
  // After a total failure, only the answers of all participants prove that none of them has decided.
  const haveAllRecovered = isRecovered && before.length === 0 && others.every((node) => answers.get(node) === true);
  if (step === 'moving' || haveAllRecovered) return isCommittable ? 'commit' : 'abort';
  const isBackup = step === 'polling' && !isRecovered && !before.some((node) => answers.get(node) === false);
  termination.hasBegun = true;
  termination.step = isBackup ? 'moving' : 'polling';
  answers.clear();
  for (const node of others) send(node, isBackup ? { kind: 'move', isCommittable } : { kind: 'state-request' });
  return undefined;
}

export function isTerminationMessage(message: TerminationMessage): boolean {
  switch (message?.kind) {
    case 'state-request':
      return true;
    case 'state':
      return typeof message.isRecovered === 'boolean';
    case 'move':
      return typeof message.isCommittable === 'boolean';
    case 'decision':
      return message.decision === 'commit' || message.decision === 'abort';
    default:
      return false;
  }
}
