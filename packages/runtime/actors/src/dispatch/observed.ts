/** Reports handler calls to the host's witness and to the trace recorder. */

import type { AskRequest } from '../ask/ask-request.ts';
import { ASK, type Cell, Flag, HELD, KIND_MASK, type Origin } from '../cell/cell.ts';
import type { Host } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { HandlerRecorder } from '../kernel/ports.ts';

export type Handle = (cell: Cell, kind: number, payload: unknown, origin: Origin) => void;

/** Wraps `call`. If the kernel has neither a witness nor a recorder, returns `call` itself. */
export function observed(kernel: Kernel, call: Handle): Handle {
  const { witness } = kernel.host;
  const recorder = kernel.causality?.recorder;
  const handle = witness === undefined ? call : witnessed(witness, call);
  return recorder === undefined ? handle : recorded(kernel, recorder, handle);
}

function witnessed(witness: NonNullable<Host['witness']>, handle: Handle): Handle {
  return (cell, kind, payload, origin) => {
    if (kind < HELD) witness(cell, kind & KIND_MASK);
    handle(cell, kind, payload, origin);
  };
}

function recorded(kernel: Kernel, recorder: HandlerRecorder, handle: Handle): Handle {
  return (cell, kind, payload, origin) => {
    // A held message passes through here again without its flag, and a settled ask is not handled.
    if (kind >= HELD || (kind >= ASK && (origin as AskRequest).settled)) return handle(cell, kind, payload, origin);
    const mark = kernel.causality?.markOf(cell, kind >= ASK ? (origin as AskRequest) : undefined);
    recorder.began(cell, kind, mark, payload);
    handle(cell, kind, payload, origin);
    if ((cell.flags & Flag.Suspended) === 0) recorder.ended(cell, kind, mark);
    else (cell.ensureCold().idle ??= []).push(() => recorder.ended(cell, kind, mark));
  };
}
