import { reportProblem } from '@troupe/protocol/internal';
import { defectIn, type HandlerReply } from './outcome.ts';
import type { Step } from './state.ts';

/** Shows the failure of work that has no caller in the log and in health, until the same work succeeds. */
export function reportUnawaited(step: Step, topic: string, reply: HandlerReply, isStrict = false): void {
  const { failing } = step.state;
  const defect = isStrict && 'error' in reply ? reply.error.message : defectIn(reply);
  if (defect !== undefined) failing.add(topic);
  if (defect !== undefined || failing.delete(topic)) reportProblem(step.out, topic, defect);
}
