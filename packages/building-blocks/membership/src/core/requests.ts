/** Requests from the application: reading the view, updating the profile, leaving, and removing a failed member. */
import type { NodeId, RequestId } from '@troupe/protocol';
import { announce, FANOUT, record, sample, send } from './gossip.ts';
import { isMetadata, isRole, type Profile } from './member.ts';
import { stopResting } from './probe.ts';
import { type Out, ownRecord, type SwimReply, type SwimRequest, type SwimState } from './state.ts';

/** A leaving member repeats its announcement for this many probe intervals before it gives up. */
const LEAVE_ROUNDS = 5;

export const DONE: SwimReply = { kind: 'done' };
const INVALID: SwimReply = { kind: 'rejected', reason: 'invalid request' };

export function onRequest(state: SwimState, id: RequestId | null, request: SwimRequest, out: Out): void {
  switch (request?.kind) {
    case 'view':
      if (request.probesSoon === true) stopResting(state, out);
      out.reply(id, viewReply(state, request.after));
      break;
    case 'update':
      out.reply(id, update(state, request, out));
      break;
    case 'remove':
      out.reply(id, remove(state, request.id));
      break;
    case 'leave':
      leave(state, id, out);
      break;
    default:
      out.reply(id, INVALID);
  }
}

/** Pings some peers. Their acks show that they have recorded the departure. */
export function continueLeaving(state: SwimState, out: Out): void {
  if (state.leaving === null) return;
  if (state.peers.length === 0 || state.leaving.rounds++ === LEAVE_ROUNDS) finishLeaving(state, out);
  else
    for (const id of sample(state.peers, FANOUT, out))
      send(state, id, { kind: 'ping', sequence: 0, origin: null }, out);
}

export function finishLeaving(state: SwimState, out: Out): void {
  for (const id of state.leaving?.requests ?? []) out.reply(id, DONE);
  state.leaving = null;
}

export function viewReply({ version, view }: Pick<SwimState, 'version' | 'view'>, after?: number): SwimReply {
  return after === version ? { kind: 'unchanged' } : { kind: 'view', version, view };
}

function leave(state: SwimState, id: RequestId | null, out: Out): void {
  if (ownRecord(state).status !== 'left') announce(state, { status: 'left' }, out);
  state.leaving ??= { requests: [], rounds: 0 };
  if (state.leaving.requests.push(id) === 1) continueLeaving(state, out);
}

function update(state: SwimState, profile: Partial<Profile>, out: Out): SwimReply {
  const own = ownRecord(state);
  const { role = own.role, metadata = own.metadata } = profile;
  if (!isRole(role) || !isMetadata(metadata)) return INVALID;
  announce(state, { role, metadata: { ...metadata } }, out);
  return DONE;
}

function remove(state: SwimState, id: NodeId): SwimReply {
  const member = state.members.get(id);
  if (member === undefined) return { kind: 'rejected', reason: 'unknown member' };
  if (member.status === 'failed') record(state, { ...member, status: 'left' });
  else if (member.status !== 'left') return { kind: 'rejected', reason: 'not failed' };
  return DONE;
}
