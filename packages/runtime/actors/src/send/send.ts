/**
 * The send path: validates and copies the payload, identifies the sender, and passes the message to a mailbox or the
 * transport.
 */

import { type Cell, HELD } from '../cell/cell.ts';
import { unknownHandler } from '../definition/interface.ts';
import { actorError } from '../errors.ts';
import { TellWithContext } from '../mailbox/held.ts';
import { OUTSIDE_BYTES_MAX } from '../nodes/backlog.ts';
import { FrameType, type MessageContext, withContext } from '../nodes/wire.ts';
import type { ActorRef } from './ref.ts';

export function tell(ref: ActorRef, kind: number, payload: unknown): void {
  const cell = ref.cell;
  if (cell === undefined) {
    tellRemote(ref, kind, payload);
    return;
  }
  const value = isPrimitive(payload) ? payload : ref.kernel.copy(payload, 'payload');
  let sender = cell.kernel.running;
  if (sender === undefined && cell.kernel.outputGate !== undefined && isDeferred(ref, kind, value)) return;
  if (sender === undefined && ref.kernel.hasCarried) {
    const ctx = ref.kernel.current.acrossAwait();
    if (ctx !== undefined) {
      if (ctx.revoked) return ref.kernel.current.dropRevoked(ctx, ref, kind, value);
      sender = ctx.cell;
    }
  }
  if (sender === undefined) cell.kernel.admission.beforeOutsideSend(cell);
  const context = cell.kernel.current.interceptor?.capture();
  if (context === undefined) cell.deliver(kind, value, sender);
  else tellWithContext(cell, kind, value, sender, context);
}

/** Offers a tell to the output gate. */
function isDeferred(ref: ActorRef, kind: number, payload: unknown): boolean {
  const { kernel } = ref;
  const defer = kernel.outputGate?.();
  if (defer === undefined) return false;
  const value = kernel.copy(payload, 'payload');
  defer(() => kernel.tellAgain(ref, kind, value));
  return true;
}

function tellWithContext(
  cell: Cell,
  kind: number,
  payload: unknown,
  sender: Cell | undefined,
  context: MessageContext,
): void {
  const held = new TellWithContext(sender, false, context);
  held.postmark = cell.kernel.causality?.sendHere(sender, cell, kind);
  cell.deliver(kind | HELD, payload, held);
}

/** Whether a value is immutable and sendable, and so needs no copy. */
export function isPrimitive(value: unknown): boolean {
  return (
    typeof value === 'number' ||
    typeof value === 'string' ||
    value === undefined ||
    value === null ||
    typeof value === 'boolean' ||
    typeof value === 'bigint'
  );
}

function tellRemote(ref: ActorRef, kind: number, payload: unknown): void {
  const { kernel, nodeIndex } = ref;
  if (kernel.outputGate !== undefined && kernel.running === undefined && isDeferred(ref, kind, payload)) return;
  const ctx = kernel.running === undefined ? kernel.current.acrossAwait() : undefined;
  if (ctx?.revoked) return kernel.current.dropRevoked(ctx, ref, kind, kernel.copy(payload, 'payload'));
  const sender = kernel.running ?? ctx?.cell;
  if (nodeIndex === kernel.index) return tellAbsent(ref, kind, kernel.copy(payload, 'payload'), sender);
  if (nodeIndex === kernel.nodes.leaving && !kernel.nodes.accepts(nodeIndex, sender))
    return kernel.deadLetters.add(ref, kind, kernel.copy(payload, 'payload'), 'node-down', sender);
  const { transport } = kernel.host;
  if (sender === undefined && !transport.hasRoom(nodeIndex, ref.id)) mustFitBacklog(ref, kind, payload);
  const hasRoom = transport.send(
    nodeIndex,
    FrameType.Tell,
    kind,
    ref.id,
    sender === undefined ? 0 : sender.ref.id || kernel.refs.exportId(sender),
    0,
    0,
    payload,
    withContext(kernel.current.interceptor?.capture(), undefined),
  );
  if (!hasRoom && sender !== undefined) kernel.admission.blockOnRemote(sender, ref);
}

/** Sends to an actor from an earlier incarnation of this node, which may be restarted soon. */
function tellAbsent(ref: ActorRef, kind: number, payload: unknown, sender: Cell | undefined): void {
  const { kernel } = ref;
  if (!kernel.recovery.hold(ref, kind, payload, sender, sender))
    kernel.deadLetters.add(ref, kind, payload, kernel.absence(ref.id), sender);
}

/** Looks up a kind by name, for timers, topics and routers, which receive the name at run time. */
export function kindIndex(ref: ActorRef, verb: 'tell' | 'ask' | 'stream', kind: string): number {
  const index = ref.interface.kinds.indexOf(kind);
  if (index < 0 || (verb !== 'stream' && ref.interface.streams.includes(index)))
    throw unknownHandler(ref.interface, verb, kind);
  return index;
}

/**
 * Checks that a message from outside an actor may wait for its lane.
 *
 * @throws TROUPE_MAILBOX_FULL if the target's mailbox or the lane's backlog is full
 */
export function mustFitBacklog(ref: ActorRef, kind: number, payload: unknown): void {
  const backlog = ref.kernel.host.transport.backlogOf?.(ref.nodeIndex);
  if (backlog?.accepts(ref.id)) return;
  const name = ref.interface.kinds[kind] ?? 'signal';
  const limit = backlog === undefined ? '' : ` of ${OUTSIDE_BYTES_MAX >> 20} MiB`;
  const full = backlog?.isPaused(ref.id) ? 'its mailbox' : `the outbound buffer${limit} to node ${ref.node}`;
  throw actorError(
    'TROUPE_MAILBOX_FULL',
    `Cannot send '${name}' to ${ref}: ${full} is full. Await ref.room() before sending again.`,
    { target: ref.toString(), kind: name, payload },
  );
}

export function revoked(): Error {
  return actorError(
    'TROUPE_REVOKED',
    'This incarnation of the actor has ended, or was revoked because it did not stop in time, so it can no longer act. Await all work that a handler starts, and check ctx.signal in long-running handlers.',
  );
}
