/** Finds the messages by which Byzantine nodes have influenced a run. */
import type { TracedEvent, TracedSend } from '../trace.ts';

/** A message that a Byzantine node was the first to send, and that an honest node has received. */
export interface Lie {
  readonly message: TracedSend;
  readonly sent: TracedEvent;
  readonly received: TracedEvent;
}

/** Returns the first delivery of each such message to each node, in the order of arrival. */
export function liesIn(events: readonly TracedEvent[]): Lie[] {
  const suspects = new Map<number | undefined, Omit<Lie, 'received'>>();
  const lies = new Map<string, Lie>();
  for (const event of events) {
    const suspect = event.missed === true ? undefined : suspects.get(event.received);
    if (suspect !== undefined && suspect.sent.node !== event.node)
      lies.getOrInsert(`${suspect.sent.node} ${event.node} ${suspect.message.text}`, { ...suspect, received: event });
    for (const message of event.sent)
      if (message.isSuspect === true) suspects.set(message.id, { message, sent: event });
  }
  return [...lies.values()];
}
