/** Records of async handlers that are suspended at an `await`. They are reused, which saves three allocations per message. */

import type { AskRequest } from '../ask/ask-request.ts';
import type { Cell, Origin } from '../cell/cell.ts';
import type { Context } from '../cell/context.ts';
import type { Link } from '../collections/chain.ts';
import type { Milliseconds } from '../host/host.ts';

type Fulfil = (suspension: Suspension, value: unknown) => void;
type Settle = (suspension: Suspension, hasFailed: boolean, value: unknown) => void;

/** The most records that are kept for reuse. */
const UNUSED_MAX = 16;

/** An async handler that is suspended at an `await`. Do not keep it after the handler has settled. */
export class Suspension implements Link<Suspension> {
  ctx!: Context;
  cell!: Cell;
  kind = 0;
  payload: unknown = undefined;
  origin: Origin = undefined;
  askRequest: AskRequest | undefined = undefined;
  /** Whether the handler runs in the actor's async scope, which is true of async functions. */
  isCarried = false;
  /** The dispatcher's first clock reading after the handler suspended, or -1 until then. */
  since: Milliseconds = -1;
  /** When the handler began. See `ReceivedErrors.now`. */
  begunAt = 0;
  previous: Suspension | undefined = undefined;
  next: Suspension | undefined = undefined;
  /** The callbacks for the handler's promise. */
  readonly onValue: (value: unknown) => void;
  readonly onError: (error: unknown) => void;

  constructor(fulfil: Fulfil, settle: Settle) {
    this.onValue = (value) => fulfil(this, value);
    this.onError = (error) => settle(this, true, error);
  }
}

/** Creates and recycles the suspensions of a node. */
export class SuspensionPool {
  private readonly fulfil: Fulfil;
  private readonly settle: Settle;
  private readonly unused: Suspension[] = [];

  constructor(fulfil: Fulfil, settle: Settle) {
    this.fulfil = fulfil;
    this.settle = settle;
  }

  /** Returns a suspension for the current message of an incarnation. */
  take(ctx: Context, kind: number, payload: unknown, origin: Origin, askRequest: AskRequest | undefined): Suspension {
    const suspension = this.unused.pop() ?? new Suspension(this.fulfil, this.settle);
    suspension.ctx = ctx;
    suspension.cell = ctx.cell;
    suspension.kind = kind;
    suspension.payload = payload;
    suspension.origin = origin;
    suspension.askRequest = askRequest;
    suspension.since = -1;
    return suspension;
  }

  /** Takes back a suspension whose promise has settled, and drops its references. */
  release(suspension: Suspension): void {
    suspension.ctx = undefined as never;
    suspension.cell = undefined as never;
    suspension.payload = undefined;
    suspension.origin = undefined;
    suspension.askRequest = undefined;
    if (this.unused.length < UNUSED_MAX) this.unused.push(suspension);
  }
}
