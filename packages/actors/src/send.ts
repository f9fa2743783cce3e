/** The way of every message out of user code: check and copy the payload, know the sender, hand it to a mailbox or to the transport. */

import type { Cell } from './cell.ts';
import { actorError } from './errors.ts';
import { unknownHandler } from './interface.ts';
import { FrameType } from './nodes/wire.ts';
import type { ActorRef, StreamOptions } from './ref.ts';
import { StreamIterator } from './stream/reader.ts';

export function tell(ref: ActorRef, kind: number, payload: unknown): void {
  const cell = ref.cell;
  if (cell === undefined) {
    tellRemote(ref, kind, payload);
    return;
  }
  const value = isPrimitive(payload) ? payload : ref.kernel.copy(payload, 'payload');
  let sender = cell.kernel.running;
  if (sender === undefined && ref.kernel.asyncHandlers > 0) {
    const ctx = ref.kernel.current.acrossAwait();
    if (ctx !== undefined) {
      if (ctx.revoked) return ref.kernel.current.dropRevoked(ctx, ref, kind, value);
      sender = ctx.cell;
    }
  }
  cell.deliver(kind, value, sender);
}

/** Needs no copy: immutable, and of a type that can be sent. */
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
  const ctx = kernel.running === undefined ? kernel.current.acrossAwait() : undefined;
  if (ctx?.revoked) return kernel.current.dropRevoked(ctx, ref, kind, kernel.copy(payload, 'payload'));
  const sender = kernel.running ?? ctx?.cell;
  if (nodeIndex === kernel.index) return tellAbsent(ref, kind, kernel.copy(payload, 'payload'), sender);
  const { transport } = kernel.host;
  if (sender === undefined && !transport.hasRoom(nodeIndex)) throw laneFull(ref, kind, payload);
  const hasRoom = transport.send(
    nodeIndex,
    FrameType.Tell,
    kind,
    ref.id,
    sender === undefined ? 0 : sender.ref.id || kernel.refs.exportId(sender),
    0,
    0,
    payload,
    undefined,
  );
  if (!hasRoom && sender !== undefined) kernel.admission.blockOnNode(sender, nodeIndex);
}

/** An actor of an earlier life of this node: it may be started again soon. */
function tellAbsent(ref: ActorRef, kind: number, payload: unknown, sender: Cell | undefined): void {
  const { kernel } = ref;
  if (!kernel.recovery.hold(ref, kind, payload, sender, sender))
    kernel.deadLetters.add(ref, kind, payload, kernel.absence(ref.id), sender);
}

export function openStream(
  ref: ActorRef,
  kind: number,
  payload: unknown,
  options: StreamOptions | undefined,
): StreamIterator {
  return new StreamIterator(ref, kind, payload, options);
}

/** A message by the name of its kind: for timers, topics and routers, which learn the kind at run time. */
export function kindIndex(ref: ActorRef, verb: 'tell' | 'ask' | 'stream', kind: string): number {
  const index = ref.interface.kinds.indexOf(kind);
  if (index < 0 || (verb !== 'stream' && ref.interface.streams.includes(index)))
    throw unknownHandler(ref.interface, verb, kind);
  return index;
}

export function laneFull(ref: ActorRef, kind: number, payload: unknown): Error {
  const name = ref.interface.kinds[kind] ?? 'signal';
  return actorError(
    'TROUPE_MAILBOX_FULL',
    `Expected room on the way to ${ref} for '${name}', got a full lane to node ${ref.node}. Await ref.room() before the next.`,
    {
      target: ref.toString(),
      kind: name,
      payload,
    },
  );
}

export function revoked(): Error {
  return actorError(
    'TROUPE_REVOKED',
    'Expected a running incarnation, got one that has ended, or was revoked because it did not stop in time: what it still does is dropped. Await what a handler starts, and watch ctx.signal in long ones.',
  );
}
