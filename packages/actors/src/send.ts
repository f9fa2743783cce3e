/** The way of every message out of user code: check and copy the payload, know the sender, hand it to a mailbox or to the transport. */

import { cyclePath } from './ask/cycle.ts';
import { checkAskOptions } from './ask/options.ts';
import { PendingAsk } from './ask/pending-ask.ts';
import type { Question } from './ask/question.ts';
import { ASK, type Cell } from './cell.ts';
import { actorError } from './errors.ts';
import { unknownHandler } from './interface.ts';
import type { Kernel } from './kernel.ts';
import { FrameType } from './nodes/wire.ts';
import type { ActorRef, AskOptions, StreamOptions } from './ref.ts';
import { Stat } from './stats.ts';
import { OPENS, Opening } from './stream/opening.ts';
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
function isPrimitive(value: unknown): boolean {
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

export function ask(ref: ActorRef, kind: number, payload: unknown, options: AskOptions | undefined): Promise<unknown> {
  let resolve!: (value: unknown) => void;
  let reject!: (error: unknown) => void;
  // Unlike `Promise.withResolvers`, the optimizing compiler takes this apart: neither the closure nor an object is made.
  const promise = new Promise<unknown>((onValue, onError) => {
    resolve = onValue;
    reject = onError;
  });
  askFor(ref, kind, payload, options, resolve, reject);
  const { running, hasCarried, current } = ref.kernel;
  return running === undefined && hasCarried ? (current.leftRunning()?.waitFor(promise) ?? promise) : promise;
}

/** As `ask`, for whoever must have the answer before anything that comes behind it, and so can't wait for a promise. */
export function askFor(
  ref: ActorRef,
  kind: number,
  payload: unknown,
  options: AskOptions | undefined,
  resolve: (value: unknown) => void,
  reject: (error: unknown) => void,
): void {
  const { kernel, cell } = ref;
  let asker = kernel.running;
  let parent: Question | undefined = kernel.answering;
  if (asker === undefined && kernel.asyncHandlers > 0) {
    const ctx = kernel.current.acrossAwait();
    if (ctx?.revoked) {
      (kernel.stats[Stat.Revoked] as number)++;
      return reject(revoked());
    }
    asker = ctx?.cell;
    parent = ctx?.question;
  }
  const pending = new PendingAsk(kernel, ref, kind, asker, parent, resolve, reject);
  (kernel.stats[Stat.Asks] as number)++;
  try {
    const opens = options === OPENS;
    if (options !== undefined && !opens) checkAskOptions(options);
    const path = asker === undefined ? undefined : cyclePath(pending, asker);
    if (path !== undefined) throw cycle(ref, pending, path);
    kernel.deadlines.add(
      pending,
      kernel.turnTime(),
      options?.timeout ?? kernel.options.askTimeout,
      // Nobody waits for that any more: who asks all the same cleans up.
      parent === undefined || parent.settled ? 0 : parent.deadline,
    );
    if (options?.signal !== undefined) pending.listen(options.signal);
    if (pending.settled) return;
    if (cell === undefined) askRemote(kernel, pending, payload, opens);
    else {
      const value = isPrimitive(payload) ? payload : ref.kernel.copy(payload, 'payload');
      cell.deliver(kind | ASK, value, opens ? openingOf(pending) : pending);
    }
    if (asker !== undefined) kernel.probes.onAsk(pending);
  } catch (error) {
    pending.fail(error);
  } finally {
    // An ask that has scheduled nothing here, as of an actor elsewhere: its time is not when the next turn begins.
    kernel.dispatcher.unstamp();
  }
}

function askRemote(kernel: Kernel, pending: PendingAsk, payload: unknown, opens: boolean): void {
  const { target, asker } = pending;
  if (target.nodeIndex === kernel.index) {
    if (!kernel.recovery.expects(target.id)) throw kernel.dead(target);
    const origin = opens ? openingOf(pending) : pending;
    kernel.recovery.hold(target, pending.kind | ASK, kernel.copy(payload, 'payload'), origin, asker);
    return;
  }
  // Frames for a node that is being started again wait for it; an ask fails with its node instead.
  if (!kernel.isUp(target.nodeIndex)) throw kernel.control.nodeDown(target.nodeIndex);
  const { transport } = kernel.host;
  if (asker === undefined && !transport.hasRoom(target.nodeIndex)) throw laneFull(target, pending.kind, payload);
  pending.correlation = kernel.departures.nextCorrelation();
  kernel.departures.pending.add(pending);
  const chain = asker === undefined ? undefined : kernel.departures.chainOf(pending);
  const hasRoom = transport.send(
    target.nodeIndex,
    FrameType.Ask,
    pending.kind,
    target.id,
    asker === undefined ? 0 : asker.ref.id,
    pending.correlation,
    pending.deadline,
    payload,
    opens ? { opens: chain ?? [] } : chain,
  );
  if (!hasRoom && asker !== undefined) kernel.admission.blockOnNode(asker, target.nodeIndex);
}

/** For an actor here, or one that a restarted node starts again. */
function openingOf(pending: PendingAsk): Opening {
  const { kernel, target, kind } = pending;
  return new Opening(kernel, pending, kind, () => target.cell ?? kernel.exported(target.id));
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

function laneFull(ref: ActorRef, kind: number, payload: unknown): Error {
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

function cycle(ref: ActorRef, pending: PendingAsk, path: readonly string[]): Error {
  return actorError(
    'TROUPE_ASK_CYCLE',
    `Expected an actor that does not wait for this answer itself, got ${ref}, asked for '${pending.kindName}': ${path.join(' → ')}. Use tell, or put the data into the first question.`,
    { path, target: ref.toString(), kind: pending.kindName },
  );
}

export function revoked(): Error {
  return actorError(
    'TROUPE_REVOKED',
    'Expected a running incarnation, got one that has ended, or was revoked because it did not stop in time: what it still does is dropped. Await what a handler starts, and watch ctx.signal in long ones.',
  );
}
