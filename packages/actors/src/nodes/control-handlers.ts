/** The handler for each control message. */

import { describeCell, NOT_STARTED_AGAIN } from '../ask/wait-description.ts';
import { actorError } from '../errors.ts';
import { findType } from '../find-type.ts';
import type { Kernel } from '../kernel.ts';
import { RemoteParent } from '../supervision/remote-child.ts';
import type { ControlHandlers, MessageOf } from './control.ts';
import { systemStopped } from './nodes.ts';
import { HOME, REPLY } from './wire.ts';

export function controlHandlers(kernel: Kernel): ControlHandlers {
  return {
    spawn: (from, message) => spawnHere(kernel, from, message),
    stop: async (_from, { id }) => {
      if (kernel.exported(id) === undefined) await kernel.recovery.known(id);
      const cell = kernel.exported(id);
      if (cell !== undefined) await kernel.lifecycle.stop(cell);
    },
    'child-ended': (from, { id, reason }) => kernel.remoteChildren.onChildEnded(from, id, reason),
    'child-gone': (from, { id, reason }) => kernel.remoteChildren.onChildGone(from, id, reason),
    'child-halt': (from, { id, reason }) =>
      new Promise<void>((resolve) => {
        const cell = guest(kernel, from, id);
        if (cell === undefined) resolve();
        else cell.halt(reason, resolve);
      }),
    'child-discard': (from, { id, reason }) =>
      new Promise<void>((resolve) => {
        const cell = guest(kernel, from, id);
        if (cell === undefined) resolve();
        else cell.discard(reason, resolve);
      }),
    'child-revive': (from, { id, reason }) =>
      new Promise<void>((resolve, reject) => {
        const cell = guest(kernel, from, id);
        if (cell === undefined)
          reject(actorError('TROUPE_DEAD_REF', `Cannot restart actor ${id}: it does not exist on ${kernel.name}.`));
        else cell.revive(reason, (failure) => (failure === undefined ? resolve() : reject(failure.error)));
      }),
    'child-forgo': (from, { id }) => {
      const cell = guest(kernel, from, id);
      if (cell !== undefined) kernel.names.forgetTree(cell);
    },
    link: (_from, message) => kernel.links.linkFrom(message.from, message.id),
    unlink: (_from, message) => kernel.links.unlinkFrom(message.from, message.id),
    exit: (_from, message) => kernel.links.exitFrom(message.from, message.id, message.reason),
    monitor: (from, { watcher, id }) => kernel.monitors.monitorFrom(from, watcher, id),
    demonitor: (from, { watcher, id }) => kernel.monitors.demonitorFrom(from, watcher, id),
    down: (_from, { watcher, ref, reason }) => kernel.monitors.downFrom(watcher, ref, reason),
    'ask-cancel': (from, { correlation }) => kernel.arrivals.cancel(from, correlation),
    'describe-wait': (_from, { id }) => {
      const cell = kernel.exported(id);
      if (cell !== undefined) return describeCell(cell);
      return kernel.recovery.expects(id) ? NOT_STARTED_AGAIN : undefined;
    },
    'name-claim': (from, { name, supervisor }) => kernel.names.claimHere(name, from, supervisor),
    'name-bind': (_from, { name, ref, claim }) => kernel.names.bindHere(name, ref, claim),
    'name-release': (from, { name, claim }) => kernel.names.releaseFrom(name, from, claim),
    'name-forgo': (from, { name, ref }) => kernel.names.forgoFrom(name, ref, from),
    'name-find': (_from, { name, orAwaited = false }) => kernel.names.findHere(name, orAwaited),
    'name-awaited': (from, { name, ref, isAwaited }) => kernel.names.setAwaitedFrom(name, ref, isAwaited, from),
    offer: (_from, { key, ref }) => kernel.receptionist.offerHere(key, ref),
    withdraw: (_from, { key, ref }) => kernel.receptionist.withdrawHere(key, ref),
    'find-offers': (_from, { key }) => kernel.receptionist.list(key),
    'watch-offers': (from, { key }) => kernel.receptionist.watchFrom(from, key),
    'unwatch-offers': (from, { key }) => kernel.receptionist.unwatchFrom(from, key),
    offers: (from, { key, offers }) => {
      if (from === HOME) kernel.receptionist.learn(key, offers);
    },
    publish: (_from, { topic, payload }) => kernel.topics.deliver(topic, payload),
    compute: (from, { id, url, name, bytes, moved }) => kernel.compute.orderFrom(from, id, { url, name, bytes, moved }),
    'compute-cancel': (from, { id }) => kernel.compute.cancelFrom(from, id),
    'answer-me': () => {},
    'end-now': async (from) => {
      if (from !== HOME) return;
      kernel.lifecycle.endWithin(0);
      await kernel.lifecycle.stopGuests();
    },
    recovered: (from) => kernel.recovery.done(from),
    'dead-letters': (from, { letters }) => kernel.deadLetters.list.addFrom(from, letters),
    event: (from, { event }) => kernel.observers.tell({ ...event, node: kernel.nodeName(from) } as never),
    room: (from, { id, wait }) => kernel.admission.roomFor(from, id, wait),
    'room-over': (from, { wait }) => kernel.admission.overFor(from, wait),
    probe: (from, message) => kernel.probes.onProbe(from, message),
    'let-go': (_from, { id }) => {
      const cell = kernel.exported(id);
      if (cell !== undefined) kernel.admission.letGo(cell);
    },
    'let-through': (_from, { from }) => kernel.arrivals.letThrough(from),
    'stream-item': (from, { stream, value }) => kernel.streams.reader(from, stream)?.arrived(value),
    'stream-end': (from, { stream, error }) => kernel.streams.reader(from, stream)?.end(error),
    'stream-credit': (from, { stream, credit }) => kernel.streams.source(stream, from)?.grant(credit),
    'stream-cancel': (from, { stream }) => kernel.streams.source(stream, from)?.cancel(),
    'snapshot-marker': (from, marker) => kernel.snapshots.onMarker(from, REPLY, marker),
    'snapshot-part': (from, part) => kernel.snapshots.onPart(from, part),
    'snapshot-done': (from, done) => kernel.snapshots.onDone(from, done),
    'snapshot-refused': (from, refusal) => kernel.snapshots.onRefused(from, refusal),
    'snapshot-over': (from, { id }) => kernel.snapshots.onOver(from, id),
    'restore-part': (from, part) => kernel.restoring.prepare(from, part),
    'restore-create': (from, { lastId, stamp }) => kernel.restoring.create(from, lastId, stamp),
    'restore-begin': (from) => kernel.restoring.begin(from),
    'restore-over': () => kernel.snapshots.releaseOthers(),
  };
}

/** Returns a local actor only if its supervisor is on the sending node. */
function guest(kernel: Kernel, from: number, id: number) {
  const cell = kernel.exported(id);
  const isTheirs =
    cell !== undefined && kernel.guests.has(cell) && cell.parent instanceof RemoteParent && cell.parent.node === from;
  return isTheirs ? cell : undefined;
}

async function spawnHere(kernel: Kernel, from: number, message: MessageOf<'spawn'>): Promise<number> {
  const { name, policy, argument, key, url, id } = message;
  if (!key.startsWith(`${url}#`))
    throw actorError('TROUPE_CONTROL_MALFORMED', `Cannot spawn ${key}: it is not a definition in ${url}.`, {
      key,
      url,
    });
  if (id !== 0 && !kernel.refs.mayTakeAgain(id))
    throw actorError(
      'TROUPE_CONTROL_MALFORMED',
      `Cannot reuse id ${id}: it is not a free id from an earlier incarnation of ${kernel.name}.`,
      {
        id,
      },
    );
  const life = kernel.nodes.life(from);
  const type = await findType(kernel, key, url);
  const mailbox = type.mailboxWith(message.mailbox);
  const claim = name === undefined ? 0 : await kernel.names.claim(name, from);
  try {
    // If the supervisor's node exited while the module loaded, nothing would ever stop this actor.
    if (life !== kernel.nodes.life(from)) throw kernel.control.nodeDown(from);
    // The same applies if the system has already stopped its actors.
    if (kernel.root.hasEnded) throw systemStopped();
    const cell = kernel.lifecycle.start(new RemoteParent(kernel, from, message.parent), {
      type,
      argument,
      name,
      mailbox,
      policy,
      id,
      reason: message.reason,
    });
    if (id === 0) kernel.refs.exportId(cell);
    else kernel.refs.exportAs(cell, id);
    if (name !== undefined) kernel.names.bind(name, cell, claim);
    if (message.offer !== undefined) kernel.receptionist.offer(cell, message.offer);
    return cell.ref.id;
  } catch (error) {
    if (name !== undefined) kernel.names.release(name, claim);
    throw error;
  }
}
