/** Records the calls of a simulated run. */
import type { AnyShape, NodeId, RequestId } from '@troupe/protocol';
import type { Observer, Occurrence } from '@troupe/sim';
import { type CallsOf, type ClientHistory, newHistory, noteCall } from '@troupe/sim/history';
import { defectIn, type HandlerReply } from '../core/outcome.ts';
import type { HandlerShape } from '../service/define-protocol.ts';
import { AFTER_FAULTS, FINALS, PROBES } from './final-calls.ts';
import { isSwitch } from './upgrades.ts';
import { traitsOf, type Workload } from './workload.ts';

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
  };
  /** The handler of each call after the faults, and of each call of the operator. */
  watched?: Map<RequestId, string>;
  /** The handlers of which such a call has returned a value. */
  succeeded?: Set<string>;
  /** Set once a call of the workload has thrown a `Refusal`. */
  hasRefusal?: true;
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

/** The history has only the calls of handlers that the workload's check knows, and none of the operator's. */
export function callsOf(workload: Workload, operated: readonly string[]): CallsOf<HandlerShape<never>> {
  const { refusalOutput, calls } = workload;
  const checked = new Set([...Object.keys(calls), ...(traitsOf(workload).handlers ?? [])]).difference(
    new Set(operated),
  );
  return {
    call: ({ handler, payload }) =>
      checked.has(handler) ? { f: handler, ...(payload !== undefined && { value: payload }) } : undefined,
    answer(reply) {
      if ('value' in reply) return { type: 'ok', output: reply.value ?? null };
      if (isRefusal(reply))
        return refusalOutput === undefined ? { type: 'fail' } : { type: 'ok', output: refusalOutput };
      // A handler may have had an effect before it failed.
      return { type: reply.error.kind === 'overloaded' || isEarly(reply) ? 'fail' : 'info' };
    },
  };
}

export function observerOf(
  calls: CallsOf<HandlerShape<never>>,
  operated: readonly string[],
): Observer<AnyShape, WorkloadHistory> {
  return {
    init: () => ({ ...newHistory(), finals: new Map(), defect: null }),
    on(history, occurrence, now) {
      if (occurrence.kind === 'request') {
        const { id, request } = occurrence;
        if (isSwitch(request)) return;
        if (AFTER_FAULTS.has(request) || operated.includes(request.handler))
          (history.watched ??= new Map()).set(id, request.handler);
        noteRequest(history, occurrence, now);
      } else if (occurrence.kind === 'reply') noteReply(history, occurrence.id, occurrence.reply);
      noteCall<HandlerShape<never>>(history, occurrence, calls);
    },
  };
}

function noteRequest(
  history: WorkloadHistory,
  { id, node, request }: Extract<Occurrence<AnyShape>, { kind: 'request' }>,
  now: number,
): void {
  if (PROBES.has(request)) {
    history.probes ??= { at: now, from: history.events.length, unanswered: new Map() };
    history.probes.unanswered.set(id, [request.handler, node]);
  } else if (FINALS.has(request)) history.finals.set(id, null);
  if (request.timeout !== undefined) (history.timed ??= new Map()).set(id, request.handler);
}

function noteReply(history: WorkloadHistory, id: RequestId, reply: HandlerReply): void {
  const isTimeout = 'error' in reply && reply.error.code === 'TROUPE_PROTOCOL_TIMEOUT';
  if (isRefusal(reply) && history.running.has(id as number)) history.hasRefusal = true;
  const watched = history.watched?.get(id);
  if (watched !== undefined && 'value' in reply) (history.succeeded ??= new Set()).add(watched);
  if (!isTimeout) history.probes?.unanswered.delete(id);
  if (history.probes === undefined && history.finals.has(id)) history.finals.set(id, reply);
  const timed = history.timed?.get(id);
  if (timed !== undefined && isTimeout) (history.expired ??= new Set()).add(timed);
  if (!isEarly(reply)) history.defect ??= defectIn(reply) ?? null;
}
