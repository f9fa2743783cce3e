/** A callee's replies to the recent calls of each caller, by which it recognizes duplicates. */
import type { NodeId } from '@troupe/protocol';
import type { Session } from './state.ts';

type Sessions<T> = Map<NodeId, Session<T>>;

export function sessionOf<T>(sessions: Sessions<T>, from: NodeId, incarnation: number): Session<T> {
  const session = sessions.get(from);
  return session !== undefined && session.incarnation >= incarnation
    ? session
    : { incarnation, oldest: 0, replies: new Map() };
}

export function keepSession<T>(sessions: Sessions<T>, from: NodeId, session: Session<T>, oldest: number): void {
  sessions.set(from, session);
  if (oldest <= session.oldest) return;
  const { replies } = session;
  if (oldest - session.oldest < replies.size)
    for (let sequence = session.oldest; sequence < oldest; sequence++) replies.delete(sequence);
  else for (const sequence of replies.keys()) if (sequence < oldest) replies.delete(sequence);
  session.oldest = oldest;
}
