/** The state of a member that is not stored. Its handlers are not logged, so no handler in `writes` may depend on it. */
import type { CallContext } from './definition.ts';
import { guarded, run } from './handlers.ts';
import { afterWrite, type HandlerReply } from './outcome.ts';
import type { Call, Step, Volatile } from './state.ts';

/** Creates the state in a member's first step. That is not always `start`, because a global snapshot may restore it. */
export function ensureVolatile({ program, state }: Step): void {
  if (program.volatile === undefined || state.volatile !== undefined) return;
  const { self, nodes } = state;
  state.volatile = { ...guarded(program.volatile({ self, nodes: [...nodes] })), sessions: new Map() };
}

export function runVolatileWrite(step: Step, call: Call, context: CallContext): HandlerReply {
  const { program, state } = step;
  return afterWrite(run(program.volatileWrites, state.volatile as Volatile, call, { ...context, state: state.data }));
}
