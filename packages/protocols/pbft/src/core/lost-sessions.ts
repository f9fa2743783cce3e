/**
 * Detects a client whose session belongs to a group that has since been created again, or restored from a backup. Its
 * requests would wait forever for predecessors that the client no longer sends.
 *
 * A replica that lags sees the same gap. It therefore reports the gap under the rules of a read, and the client needs a
 * quorum of reports. One correct replica of any quorum has prepared the acknowledged requests, unless they are lost.
 */
import { type Replica, sendToClient } from './replica.ts';
import { sessionOf } from './sessions.ts';
import { awaitsLostState, needsState } from './state.ts';

/** A report uses up the request's reply, so a replica that is briefly behind does not send one. @units periods */
const AGE_MIN = 3;

export function reportLostSessions(replica: Replica): void {
  const { state, rules } = replica;
  if (needsState(state) || awaitsLostState(state)) return;
  for (const pending of state.pending.values()) {
    const { request, waiter, age } = pending;
    if (waiter === null || age < AGE_MIN) continue;
    if (request.message.acknowledged <= (sessionOf(state.sessions, request)?.next ?? 0)) continue;
    pending.barrier ??= rules.readBarrier(state);
    if (pending.barrier > state.lastExecuted) continue;
    sendToClient(replica, waiter, request.client, { kind: 'session-lost', request: request.digest });
    pending.waiter = null;
  }
}
