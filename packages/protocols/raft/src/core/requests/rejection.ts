/** Rejects a request. A rejected request has no effect. */
import type { RequestId } from '@troupe/protocol';
import type { Step } from '../state.ts';
import type { RefusalReason } from './requests.ts';

export function reject({ state, out }: Step, id: RequestId | null, reason: RefusalReason, detail: string): void {
  out.reply(id, { kind: 'refused', reason, leader: state.volatile.leader, detail });
}

export function rejectForDisk(step: Step, id: RequestId | null, failure: string): void {
  reject(step, id, 'disk-failed', `This member cannot write to its disk (${failure}).`);
}
