/** Decides whether a message that never arrived in a live trace was lost with a node, or is still in flight. */
import type { SystemTrace, TraceEvent } from '@troupe/actors';

export const incarnationOf = ({ node, life }: Pick<TraceEvent, 'node' | 'life'>): string => `${node}#${life}`;

export class LostMessages {
  /** By incarnation. */
  readonly #crashes = new Map<string, TraceEvent>();
  /** By message id. */
  readonly #receipts = new Map<string, TraceEvent>();
  /** For each node that has overwritten events, the time from which its history is complete. */
  readonly #completeFrom = new Map<string, number>();

  constructor({ events, lives }: SystemTrace) {
    const cut = new Set(lives.filter(({ dropped }) => dropped > 0).map(incarnationOf));
    for (const event of events) {
      if (cut.delete(incarnationOf(event))) this.#completeFrom.set(event.node, event.at);
      if (event.kind === 'crash') this.#crashes.set(incarnationOf(event), event);
      if (event.kind === 'receive' && event.message !== undefined) this.#receipts.set(event.message.id, event);
    }
  }

  /** Whether the incarnation that recorded the event has crashed, which destroys the messages in its mailboxes. */
  precedesCrash(event: TraceEvent): boolean {
    return this.#crashes.has(incarnationOf(event));
  }

  /** @param send the send of a message that never reached its handler */
  has(send: TraceEvent): boolean {
    const { message, peer = send.node, at } = send;
    const receipt = peer === send.node ? send : this.#receipts.get(message?.id ?? '');
    if (receipt !== undefined) return this.precedesCrash(receipt);
    if (at < (this.#completeFrom.get(peer) ?? at)) return false;
    // A message that is sent to a node while it is down waits for the restart.
    const hasPeerCrashed = this.#crashes.values().some((crash) => crash.node === peer && crash.at >= at);
    return hasPeerCrashed || this.precedesCrash(send);
  }
}
