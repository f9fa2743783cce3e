/** Answers pending requests when the role or the leader changes, so that none is left without a reply. */
import type { NodeId } from '@troupe/protocol';
import type { Leadership, LocalRead, Step } from '../state.ts';

/** Answers the requests that were pending when this member stopped leading. */
export function endLeadership({ state, out }: Step, leadership: Leadership): void {
  const { volatile } = state;
  const { leader } = volatile;
  for (const { id } of leadership.proposals) out.reply(id, { kind: 'outcome-unknown', leader });
  // Discard the results of a partly committed proposal. Fully committed proposals still get theirs.
  const applying = volatile.applying.map((pieces) => pieces.filter(({ last }) => last <= volatile.commitIndex));
  volatile.applying = applying;
  if (applying.every((pieces) => pieces.length === 0)) volatile.partialResults = [];
  if (leadership.change !== null) out.reply(leadership.change.id, { kind: 'outcome-unknown', leader });
  for (const { of } of leadership.reads) if ('queries' in of) rejectRead({ state, out }, of);
}

/** Rejects a follower's pending reads after the leader or the term has changed. */
export function endFollowerReads({ state, out }: Pick<Step, 'state' | 'out'>): void {
  const { reads } = state.volatile;
  const waiting = [...reads.confirmed.map(({ read }) => read), ...reads.asked, ...reads.gathered];
  if (waiting.length === 0) return;
  reads.confirmed = [];
  reads.asked = [];
  reads.gathered = [];
  out.cancelTimer('read');
  for (const read of waiting) rejectRead({ state, out }, read);
}

/** Answers a pending transfer request with the new leader. */
export function tellTransfer({ state, out }: Step, leader: NodeId): void {
  const { volatile, durable, settings } = state;
  const request = volatile.transferRequest;
  if (request === null) return;
  volatile.transferRequest = null;
  const reply =
    leader === settings.self
      ? ({ kind: 'outcome-unknown', leader } as const)
      : ({ kind: 'leadership-transferred', leader, term: durable.term } as const);
  out.reply(request.id, reply);
}

/** Reports an unknown outcome, because the successor may still campaign. */
export function giveUpTransfer({ state, out }: Step): void {
  const { volatile } = state;
  const request = volatile.transferRequest;
  if (request === null) return;
  volatile.transferRequest = null;
  out.reply(request.id, { kind: 'outcome-unknown', leader: volatile.leader });
}

/** Lease reads are rejected as `not-leader` too, because the next leader may hold a lease. */
function rejectRead({ state, out }: Pick<Step, 'state' | 'out'>, { id }: LocalRead): void {
  const { leader } = state.volatile;
  out.reply(id, {
    kind: 'refused',
    reason: 'not-leader',
    leader,
    detail: 'The leader changed before it confirmed the read. Try again.',
  });
}
