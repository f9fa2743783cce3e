/** Records the calls of a simulated run. */
import type { AnyShape, NodeId, RequestId } from '@troupe/protocol';
import type { Observer } from '@troupe/sim';
import { type CallsOf, type ClientHistory, newHistory, noteCall } from '@troupe/sim/history';
import { defectIn, type HandlerReply } from '../core/outcome.ts';
import type { HandlerShape } from '../service/define-protocol.ts';
import { FINALS, PROBES } from './final-calls.ts';
import { isSwitch } from './upgrades.ts';
import type { Workload } from './workload.ts';

/** What the observer of `simulation` records. */
export interface WorkloadHistory extends ClientHistory {
  /** The final calls of the last handler, with their replies once they have arrived. */
  readonly finals: Map<RequestId, HandlerReply | null>;
  /** The calls of the other handlers, which follow the final calls and test only progress. */
  probes?: {
    /** The time at which they were made. */
    readonly at: number;
    /** The number of earlier events. */
    readonly from: number;
    /** The handler and the member of each call that has no reply, or that timed out. */
    readonly unanswered: Map<RequestId, readonly [handler: string, member: NodeId]>;
    /** The handlers that have answered. */
    readonly answered: Set<string>;
  };
  /** The message of the first failure other than a timeout or a `Refusal`. */
  defect: string | null;
  /** The handler of each call that has a short timeout. */
  timed?: Map<RequestId, string>;
  /** The handlers whose generators a client's timeout has ended during the faults. */
  expired?: Set<string>;
}

/** A new handler rejects its calls until the switch. */
const isEarly = (reply: HandlerReply): boolean =>
  'error' in reply && reply.error.code === 'TROUPE_VERSION_NOT_YET' && reply.error.kind !== 'outcome-unknown';
const isRefusal = (reply: HandlerReply): boolean => 'error' in reply && reply.error.code === 'TROUPE_REFUSED';

export const callsOf = ({ refusalOutput }: Workload): CallsOf<HandlerShape<never>> => ({
  call: ({ handler, payload }) => ({ f: handler, ...(payload !== undefined && { value: payload }) }),
  answer(reply) {
    if ('value' in reply) return { type: 'ok', output: reply.value ?? null };
    if (refusalOutput !== undefined && isRefusal(reply)) return { type: 'ok', output: refusalOutput };
    // A handler may have had an effect before it failed.
    return { type: reply.error.kind === 'overloaded' || isEarly(reply) ? 'fail' : 'info' };
  },
});

export function observerOf(calls: CallsOf<HandlerShape<never>>): Observer<AnyShape, WorkloadHistory> {
  return {
    init: () => ({ ...newHistory(), finals: new Map(), defect: null }),
    on(history, occurrence, now) {
      if (occurrence.kind === 'request' && isSwitch(occurrence.request)) return;
      if (occurrence.kind === 'request' && PROBES.has(occurrence.request)) {
        history.probes ??= { at: now, from: history.events.length, unanswered: new Map(), answered: new Set() };
        history.probes.unanswered.set(occurrence.id, [occurrence.request.handler, occurrence.node]);
      } else if (occurrence.kind === 'request' && FINALS.has(occurrence.request))
        history.finals.set(occurrence.id, null);
      if (occurrence.kind === 'request' && occurrence.request.timeout !== undefined)
        (history.timed ??= new Map()).set(occurrence.id, occurrence.request.handler);
      noteCall<HandlerShape<never>>(history, occurrence, calls);
      if (occurrence.kind !== 'reply') return;
      const [probed] = history.probes?.unanswered.get(occurrence.id) ?? [];
      if (probed !== undefined && occurrence.reply.error?.code !== 'TROUPE_PROTOCOL_TIMEOUT') {
        history.probes?.unanswered.delete(occurrence.id);
        history.probes?.answered.add(probed);
      }
      if (history.probes === undefined && history.finals.has(occurrence.id))
        history.finals.set(occurrence.id, occurrence.reply);
      const timed = history.timed?.get(occurrence.id);
      if (timed !== undefined && occurrence.reply.error?.code === 'TROUPE_PROTOCOL_TIMEOUT')
        (history.expired ??= new Set()).add(timed);
      if (!isEarly(occurrence.reply)) history.defect ??= defectIn(occurrence.reply) ?? null;
    },
  };
}
