/**
 * Decides which errors of other actors a handler may pass on without failing.
 *
 * An expected error is an answer, and the cost of a child's failure is up to the supervision strategy. After any other
 * error the outcome of the call is unknown, and the caller may rely on a restart to reload its state.
 */

import { type ErrorKind, isTroupeError } from '@troupe/protocol';
import { Cell } from '../cell/cell.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { Stat } from '../kernel/stats.ts';
import { ErrorOrigin } from '../nodes/wire.ts';
import type { ActorRef } from '../send/ref.ts';

/** The runtime's rejections that show a fault in the caller's own code or state. A restart may replace a dead ref. */
const CALLERS_FAULT = /^TROUPE_(DEAD_REF|ASK_CYCLE|ASK_DEADLOCK|OPTION_INVALID|UNKNOWN_HANDLER|VALUE_REFUSED)$/;

/** The most primitives that are remembered. The oldest is forgotten first. */
const PRIMITIVES_MAX = 1_024;

/** When an error last arrived, by who may pass it on: an actor, or the node for all of its actors. */
type Receipts = WeakMap<Cell | Kernel, number>;

/**
 * The errors that have arrived on a node. A shared limiter or a service's client may ask on behalf of a handler, so the
 * record is not tied to the caller. It counts only for the handlers that had begun by then.
 */
export class ReceivedErrors {
  private readonly kernel: Kernel;
  private readonly objects = new WeakMap<object, Receipts>();
  /** A primitive has no identity, so an equal value counts as the same error. */
  private readonly primitives = new Map<unknown, Receipts>();

  constructor(kernel: Kernel) {
    this.kernel = kernel;
  }

  /** Orders handlers and errors. It grows with each handler that begins. */
  get now(): number {
    return this.kernel.stats[Stat.Begun] as number;
  }

  /** Records that a call to `target` has failed. */
  add(error: unknown, target: ActorRef, origin: ErrorOrigin): void {
    if (origin === ErrorOrigin.Expected) this.addExpected(error);
    if (origin === ErrorOrigin.Runtime && isTroupeError(error) && CALLERS_FAULT.test(error.code)) return;
    const parent = target.cell === undefined ? this.kernel.remoteChildren.parentOf(target) : target.cell.parent;
    if (parent instanceof Cell && parent.parent !== undefined) this.allow(error, parent);
  }

  /** Records an error that its thrower expected. An unknown outcome stays unknown, whoever expected it. */
  addExpected(error: unknown): void {
    if (!isOutcomeUnknown(error)) this.allow(error, this.kernel);
  }

  /** Lets the handler in progress of one actor, or of all actors of the node, pass an error on. */
  allow(error: unknown, by: Cell | Kernel): void {
    const receipts = this.receiptsOf(error) ?? new WeakMap();
    receipts.set(by, this.now);
    if (Object(error) === error) return void this.objects.set(error as object, receipts);
    const { primitives } = this;
    primitives.delete(error);
    if (primitives.set(error, receipts).size > PRIMITIVES_MAX) primitives.delete(primitives.keys().next().value);
  }

  /** Whether the error has arrived since then, and may be passed on by that actor, or by all actors of the node. */
  allows(error: unknown, by: Cell | Kernel, since: number): boolean {
    return (this.receiptsOf(error)?.get(by) ?? -1) >= since;
  }

  private receiptsOf(error: unknown): Receipts | undefined {
    return Object(error) === error ? this.objects.get(error as object) : this.primitives.get(error);
  }
}

/** Whether the call that failed with this error may have had an effect. In 0.9, no ask's error has that kind. */
const isOutcomeUnknown = (error: unknown): boolean =>
  isTroupeError(error) &&
  (error.kind === 'outcome-unknown' || error.code === 'TROUPE_ASK_TIMEOUT' || error.code === 'TROUPE_ASK_CANCELLED');

const SERVICE_CODE =
  /^TROUPE_(RAFT|PBFT|PAXOS|DHT|LOCK|CACHE|COMMIT|SAGA|MEMBERSHIP|SERVICE|PROTOCOL|VERSION|ENTITY|QUEUE|WORKFLOW)_/;
/** The kinds that promise no effect. `closed` and `not-running` are left out, because a restart may attach again. */
const WITHOUT_EFFECT: readonly ErrorKind[] = ['unavailable', 'overloaded', 'timeout', 'cancelled', 'invalid'];
/** The endings of the codes of kind `failed` that are a service's definite answer to one call. */
const ANSWER_CODE =
  /_(REFUSED|CONFLICT|ABORTED|NOT_FOUND|NOT_OWNER|STALE_TOKEN|TOO_MANY_SIBLINGS|COMPACTED|CURSOR_EXPIRED|QUERY_FAILED|LOG_FULL|HAS_SET_ASIDE|COMPLETED|FINISHED|NOT_PARKED|NOT_FAILED|WORKFLOW_FAILED|TERMINATED)$/;

/** Whether a service, such as Raft or the DHT, rejected a call with a known outcome. */
export function isServiceAnswer(error: unknown): boolean {
  if (!isTroupeError(error) || !SERVICE_CODE.test(error.code)) return false;
  return error.kind === 'failed' ? ANSWER_CODE.test(error.code) : WITHOUT_EFFECT.includes(error.kind);
}

/** Whether a nested call has an unknown outcome only because the caller of the handler stopped waiting. */
export const isInherited = (error: unknown): boolean => isTroupeError(error) && error.data['isInherited'] === true;
