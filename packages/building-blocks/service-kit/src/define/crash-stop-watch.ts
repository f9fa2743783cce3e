/** Detects that a member has left its protocol: it has restarted, and a `crashStop` layer now ignores every event. */
import type { AnyShape, Effects, RequestId } from '@troupe/protocol';
import { CRASH_STOPPED, ForwardingPort } from '@troupe/protocol/internal';

/** Completes a sentence that begins with the name of the member. */
export const HAS_LEFT =
  'has left the protocol permanently, because it restarted on a crash-stop stack. Use a stack that recovers, such as durableReliable from troupe/broadcast.';

/** The `out` of one step. It holds back the reply to one request, because an upper layer may reply too early. */
export class CrashStopWatch extends ForwardingPort {
  /** Whether the step has reached a layer that has stopped. */
  isIgnored = false;
  readonly replies: unknown[] = [];
  readonly #id: RequestId | null;

  constructor(out: Effects<AnyShape>, id: RequestId | null) {
    super();
    this.onto(out);
    this.#id = id;
  }

  override ignore(reason: string): void {
    this.isIgnored ||= reason === CRASH_STOPPED;
    super.ignore(reason);
  }

  override reply(id: RequestId | null, reply: unknown): void {
    if (id === this.#id) this.replies.push(reply);
    else super.reply(id, reply);
  }
}
