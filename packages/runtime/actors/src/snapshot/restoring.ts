/**
 * One node's side of a restore. Its actors are created in the paused (`Blocked`) state until all nodes are ready. Then
 * the messages that were in flight are resent, before any others, and the actors resume.
 */

import { isTroupeError } from '@troupe/protocol';
import { Causality } from '../causal/causality.ts';
import { Cell, Flag } from '../cell/cell.ts';
import { Chain } from '../collections/chain.ts';
import { ActorType, Signal } from '../definition/actor-type.ts';
import { findType } from '../definition/find-type.ts';
import { Interface } from '../definition/interface.ts';
import { plainError } from '../diagnostics/plain-error.ts';
import { actorError } from '../errors.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { Stat } from '../kernel/stats.ts';
import { SHUTDOWN } from '../lifecycle/reason.ts';
import { MessageQueue } from '../mailbox/message-queue.ts';
import { Receptionist } from '../naming/receptionist.ts';
import type { Channel } from '../nodes/control.ts';
import type { ControlMessage } from '../nodes/control-messages.ts';
import { LaneBarriers } from '../nodes/lane-barriers.ts';
import { FrameType, ID_MAX, MAIN_NODE } from '../nodes/wire.ts';
import type { ActorRef } from '../send/ref.ts';
import type { Parent } from '../supervision/family.ts';
import { RemoteParent } from '../supervision/remote-child.ts';
import { actorText } from './actor-address.ts';
import { signalOf } from './actor-record.ts';
import {
  handlerLost,
  kindOf,
  mailboxOptionsOf,
  mailboxPolicyOf,
  migrateState,
  mustReadVersion,
} from './changed-code.ts';
import { invalid } from './check-snapshot.ts';
import { runnerOf } from './core-record.ts';
import { interruptionOf } from './interruption.ts';
import { withValues } from './outline.ts';
import { joined, recordsOf } from './read-records.ts';
import { isPiece, type Piece } from './record-writer.ts';
import { RestoredRefs } from './recorded-refs.ts';
import type { Body, ChildElsewhere, Head, PlanRecord, Resent } from './restore-plan.ts';
import { RestoredTies, requeueTimer } from './restored-ties.ts';
import { RestoredRouters } from './saved-routers.ts';
import type { MessageOf, RestoreMessage } from './snapshot-control.ts';
import { restoreMessages } from './snapshot-messages.ts';
import { Snapshots } from './snapshots.ts';
import { isStuck, suspendedError } from './suspended.ts';
import type { DefinitionSnapshot, MessageSnapshot } from './system-snapshot.ts';
import { heartbeat, unwatched } from './unwatched.ts';

/** The restart reason for an actor that was in the failed state when the snapshot was taken. */
const WHILE_RESTORED = { kind: 'error', error: undefined } as const;

export class Restoring {
  readonly channel: Channel<RestoreMessage>;
  private readonly kernel: Kernel;
  private step: 'prepare' | 'create' | 'begin' | 'over' = 'prepare';
  private readonly types = new Map<string, ActorType>();
  private heads: Head[] = [];
  private readonly definitions: DefinitionSnapshot[] = [];
  private pieces: Piece[] = [];
  /** By actor id: the bytes of a record that has an outline. */
  private readonly encoded = new Map<number, Uint8Array[]>();
  private readonly cells = new Map<number, Cell>();
  private bodies: (readonly [cell: Cell, body: Body, resumeCore: (() => void) | undefined])[] = [];
  private resent: Resent[] = [];
  private readonly ties: RestoredTies;
  private readonly routers: RestoredRouters;

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    this.channel = kernel.control.register(restoreMessages(this));
    this.ties = new RestoredTies(kernel);
    this.routers = new RestoredRouters(kernel);
  }

  /**
   * @returns the current form of the definitions in `own`
   * @throws (rejects) TROUPE_SNAPSHOT_MISMATCH, TROUPE_SNAPSHOT_SUSPENDED
   */
  async prepare(from: number, part: MessageOf<'restore-part'>): Promise<DefinitionSnapshot[]> {
    this.mustBe(from, 'prepare');
    const { definitions, own, heads, piece, encoded } = part;
    if (piece !== undefined && !isPiece(piece)) throw this.kernel.control.malformed(from, 'records');
    const loaded: DefinitionSnapshot[] = [];
    for (const definition of definitions) {
      const { key } = definition;
      this.definitions.push(definition);
      if (!own.includes(key)) continue;
      const type = await this.typeOf(key);
      this.types.set(key, type);
      loaded.push({ key, kinds: type.interface.kinds, streams: type.interface.streams });
    }
    this.mustFit(heads);
    this.mustResume(heads, part.hasStores === true);
    this.heads.push(...heads);
    if (piece !== undefined) this.pieces.push(piece);
    if (encoded !== undefined) this.encoded.getOrInsert(encoded.id, []).push(encoded.bytes);
    return loaded;
  }

  async create(from: number, { lastId, stamp, loaded = [] }: MessageOf<'restore-create'>): Promise<void> {
    this.mustBe(from, 'prepare');
    this.step = 'create';
    const { kernel, heads } = this;
    const children = unwatched(kernel, () => {
      for (const head of heads) this.cells.set(head.id, this.make(head));
      for (const { id, parent } of heads) (this.cells.get(id) as Cell).parent = this.parentOf(...parent);
      kernel.lifecycle.skipTo(lastId);
      // Restored states may have refs to stopped actors. Reserve their ids, also for this node's later incarnations.
      kernel.refs.count(lastId);
      this.resumeFrom(stamp);
      return this.decode(this.interfacesOf(loaded));
    });
    for (const { id, version } of heads) {
      const cell = this.cells.get(id) as Cell;
      if (version === undefined || version === (cell.type.spec.version ?? 1)) continue;
      heartbeat(kernel);
      migrateState(cell, version);
    }
    unwatched(kernel, () => this.attachAll(children));
    for (const { id, name, parent } of heads) {
      if (name === undefined) continue;
      const claim = await kernel.ports.names.claim(name, parent[0]);
      kernel.ports.names.bind(name, this.cells.get(id) as Cell, claim);
    }
    this.heads = [];
    kernel.use(Snapshots).holdOthers();
  }

  /** Resends the messages that were in flight, before any new ones, and resumes the actors. */
  begin(from: number): void {
    this.mustBe(from, 'create');
    this.step = 'over';
    unwatched(this.kernel, () => {
      for (const { to, message } of this.resent) this.resend(to, message);
      this.ties.start();
      this.routers.start();
    });
    for (const each of this.bodies) this.proceed(...each);
    // Break links last, because that may stop other actors, which must have resumed by then.
    for (const [{ ref }, { broken }] of this.bodies)
      for (const other of broken as unknown as ActorRef[]) this.kernel.links.exitFrom(other, ref.id, SHUTDOWN);
    this.bodies = [];
    this.resent = [];
    this.cells.clear();
    this.kernel.use(Snapshots).releaseOthers();
  }

  /** Ends the incarnations of the created actors, so that no hook runs when the system stops. */
  abort(from: number): void {
    if (from !== MAIN_NODE) return;
    for (const cell of this.cells.values()) {
      cell.flags |= Flag.Failed;
      cell.state = undefined;
    }
    this.kernel.use(Snapshots).releaseOthers();
  }

  private mustBe(from: number, step: Restoring['step']): void {
    if (from === MAIN_NODE && this.step === step) return;
    throw this.kernel.control.malformed(from, 'the steps of a restore in order');
  }

  private async typeOf(key: string): Promise<ActorType> {
    const url = key.slice(0, key.lastIndexOf('#'));
    return await findType(this.kernel, key, url).catch((cause: unknown) => {
      throw actorError(
        'TROUPE_SNAPSHOT_MISMATCH',
        `The definition ${key} in the snapshot could not be loaded. If its module has moved, use relocateSnapshot. Nothing was restored. ${isTroupeError(cause) ? cause.message : String(cause)}`,
        { definition: key },
        cause,
      );
    });
  }

  /**
   * Returns the current handlers of each definition in the snapshot. Registering them makes the application's refs work
   * even if it has not loaded the modules. A definition that no node has loaded has only stopped actors.
   */
  private interfacesOf(loaded: readonly DefinitionSnapshot[]): Interface[] {
    const current = new Map(loaded.map((definition) => [definition.key, definition]));
    return this.definitions.splice(0).map((saved) => {
      const now = current.get(saved.key) ?? ActorType.find(saved.key)?.interface;
      if (now === undefined) return Interface.ofStopped(saved.key, saved.kinds, saved.streams);
      return Interface.of(now.key, now.kinds, now.streams);
    });
  }

  private mustFit(heads: readonly Head[]): void {
    for (const { key, version, behaviours } of heads) {
      const type = this.types.get(key);
      if (type !== undefined && version !== undefined) mustReadVersion(type, version);
      const lost = behaviours.filter((name) => type?.behaviours.has(name) !== true);
      if (lost.length === 0) continue;
      throw actorError(
        'TROUPE_SNAPSHOT_MISMATCH',
        `Actors of ${key} use the behaviours [${behaviours.join(', ')}] in the snapshot, but the definition no longer has ${lost.join(', ')}. Nothing was restored.`,
        { definition: key, lost, added: [] },
      );
    }
  }

  private mustResume(heads: readonly Head[], hasStores: boolean): void {
    const stuck = heads.flatMap((head) => {
      const { suspended: why, key } = head;
      return isStuck(why, this.types.get(key)?.spec.resume !== undefined, hasStores) ? [{ ...head, why }] : [];
    });
    if (stuck.length === 0) return;
    const { name: node } = this.kernel;
    throw suspendedError(
      stuck.map(({ id, key, name }) => actorText({ node, id, definition: key, name })),
      stuck.map(({ why }) => why),
    );
  }

  private resumeFrom(stamp: unknown): void {
    const causality = Causality.of(this.kernel);
    const node = this.kernel.name;
    const refusal = causality?.clock.resumeFrom(stamp);
    if (refusal === undefined) return;
    throw actorError(
      'TROUPE_SNAPSHOT_MISMATCH',
      `The clock of ${node} cannot continue from its time in the snapshot: ${refusal}. New events would be ordered before the restored states. Correct this machine's clock, or raise the limit with { clock: { kind: 'hybrid', offsetTicksMax } }. Nothing was restored.`,
      { node },
    );
  }

  private make({ id, key, name, policy, mailbox: spawned }: Head): Cell {
    const { kernel } = this;
    const type = this.types.get(key);
    if (type === undefined || id > ID_MAX || kernel.exported(id) !== undefined)
      throw kernel.control.malformed(MAIN_NODE, `an actor with a known definition and a unique id (${key}, ${id})`);
    const mailbox = spawned === undefined ? type.mailbox : mailboxPolicyOf(type, spawned);
    const cell = new kernel.assembly.Cell(kernel, type, undefined, name, mailbox, policy, id);
    // The actor is paused until all nodes have created their actors.
    cell.flags |= Flag.Blocked;
    kernel.refs.exportAs(cell, id);
    // The application may have added this actor to the snapshot, with an id above the node's `lastId`.
    kernel.lifecycle.skipTo(id);
    (kernel.stats[Stat.Spawned] as number)++;
    return cell;
  }

  /** Gives the supervisors their children in the original start order, which determines how they stop and restart. */
  private attachAll(remote: readonly ChildElsewhere[]): void {
    let next = 0;
    for (const cell of this.cells.values()) {
      while ((remote[next]?.after ?? cell.serial) < cell.serial) this.adopt(remote[next++] as ChildElsewhere);
      this.attach(cell);
    }
    for (const child of remote.slice(next)) this.adopt(child);
  }

  private attach(cell: Cell): void {
    const { kernel } = this;
    if (cell.parent instanceof Cell) (cell.parent.ensureCold().children ??= new Chain()).add(cell);
    else kernel.guests.add(cell);
    if (!kernel.observers.isEmpty) kernel.observers.tell({ type: 'started', actor: cell.ref });
  }

  private parentOf(node: number, id: number): Parent {
    const { kernel } = this;
    if (node !== kernel.index) return new RemoteParent(kernel, node, id);
    const parent = this.cells.get(id) ?? (kernel.root.cell?.ref.id === id ? kernel.root.cell : undefined);
    if (parent === undefined) throw kernel.control.malformed(MAIN_NODE, `a supervisor that exists (${id})`);
    return parent;
  }

  /** @returns the remote children, in start order */
  private decode(interfaces: readonly Interface[]): ChildElsewhere[] {
    const { kernel } = this;
    const children: ChildElsewhere[] = [];
    try {
      // Addresses decode to live refs, since all local actors exist by now.
      for (const each of recordsOf(this.pieces.splice(0), new RestoredRefs(kernel, interfaces, this.routers))) {
        const record = each as PlanRecord;
        if (record.record === 'resent') this.keep(record);
        else if (record.record === 'child') children.push(record);
        else if (record.record === 'actor') this.fill(this.cells.get(record.id) as Cell, this.completed(record));
        else kernel.use(Receptionist).offerHere(record.key, record.actor as unknown as ActorRef);
      }
    } catch (error) {
      // The decoder wraps the error of a router.
      const cause = isTroupeError(error, 'TROUPE_FRAME_MALFORMED') ? error.cause : undefined;
      throw isTroupeError(cause, 'TROUPE_SNAPSHOT_MISMATCH') ? cause : error;
    }
    return children;
  }

  /** @throws TROUPE_SNAPSHOT_INVALID */
  private completed(body: Body): Body {
    const { id, refs } = body;
    if (refs === undefined) return body;
    const parts = this.encoded.get(id) ?? [];
    this.encoded.delete(id);
    try {
      return withValues(body, parts.length === 1 ? (parts[0] as Uint8Array) : joined(parts), refs);
    } catch (cause) {
      throw invalid(`the data recorded for ${this.cells.get(id)}`, 'the record of an actor', 'something else', cause);
    }
  }

  private keep(resent: Resent): void {
    const { message, hasTarget } = resent;
    if (hasTarget && message.type === 'message' && message.wants !== 'a stream')
      kindOf(message.to as unknown as ActorRef, message.kind, 'a message in flight');
    this.resent.push(resent);
  }

  private adopt({ parent, node, id, key, name, argument, policy, mailbox, offer }: ChildElsewhere): void {
    const { kernel } = this;
    const above = this.parentOf(kernel.index, parent) as Cell;
    const type = this.types.get(key) as ActorType;
    kernel.remoteChildren.adopt(above, node, id, type, {
      op: 'spawn',
      parent,
      key,
      url: type.url,
      argument,
      name,
      mailbox: mailbox && mailboxOptionsOf(type, mailbox),
      policy,
      offer,
      id: 0,
      reason: undefined,
    });
  }

  /** Restores the parts of an actor that do not depend on other actors running. */
  private fill(cell: Cell, body: Body): void {
    const { kernel, type } = cell;
    cell.argument = body.argument;
    cell.state = body.state;
    if (beginsAgain(body)) cell.flags |= Flag.Failed;
    else if (body.details.timerSerial) kernel.lifecycle.contextOf(cell).timerSerial = body.details.timerSerial;
    if (body.behaviours.length > 0) {
      cell.ensureCold().behaviour = [...body.behaviours];
      cell.handlers = type.behaviours.get(body.behaviours.at(-1) as string) as typeof cell.handlers;
    }
    if (body.interrupted !== undefined) cell.signal(Signal.Resume, interruptionOf(body.interrupted));
    const notices: [position: number, signal: 'down' | 'exit', payload: unknown][] = [];
    for (const { signal, payload } of body.signals) {
      const kind = type.signals + signalOf(signal);
      if (type.handlers[kind] === undefined) throw handlerLost(cell.ref, type.handlerName(kind), 'a queued signal');
      if (signal === 'down' || signal === 'exit')
        notices.push([body.details.notices?.[notices.length] ?? 0, signal, payload]);
      else if (signal !== 'step') cell.signal(signalOf(signal), payload);
    }
    notices.reverse();
    const notifyUpTo = (position: number): void => {
      for (let next = notices.at(-1); next !== undefined && next[0] <= position; next = notices.at(-1)) {
        cell.notify(next[1] === 'down' ? Signal.Down : Signal.Exit, next[2]);
        notices.pop();
      }
    };
    this.ties.add(cell, body);
    for (const [position, message] of body.mailbox.entries()) {
      notifyUpTo(position);
      if ('timer' in message) requeueTimer(cell, message.timer);
      else this.put(cell, message, (kind, payload, sender) => cell.enqueue(kind, payload, sender));
    }
    notifyUpTo(Number.POSITIVE_INFINITY);
    // Queue core steps behind the mailbox. That is valid because the events that they report can take any amount of
    // time.
    for (const { signal, payload } of body.signals) if (signal === 'step') cell.signalBehind(signalOf(signal), payload);
    if (body.stash.length > 0) {
      const stash = new MessageQueue();
      for (const message of body.stash) this.put(cell, message, (...put) => stash.push(...put));
      cell.ensureCold().stash = stash;
      (kernel.stats[Stat.Stashed] as number) += stash.size;
    }
    for (const other of body.links as unknown as ActorRef[]) kernel.links.restored(cell, other);
    for (const [node, watcher] of body.watchers) kernel.monitors.monitorFrom(node, watcher, body.id);
    for (const key of body.offers) kernel.ports.offers.offer(cell, key);
    this.bodies.push([cell, body, body.core && this.withCore(cell, body.core)]);
  }

  private withCore(cell: Cell, record: NonNullable<Body['core']>): (() => void) | undefined {
    try {
      return runnerOf(cell.type)?.restored(cell, record);
    } catch (cause) {
      throw actorError(
        'TROUPE_SNAPSHOT_MISMATCH',
        `The core of ${cell} or its state machine could not be restored from the snapshot: ${plainError(cause).message} Nothing was restored.`,
        { definition: cell.type.key },
        cause,
      );
    }
  }

  /** Restores an ask as a tell, and drops a stream request, because their callers no longer wait. */
  private put(
    cell: Cell,
    { kind, payload, sender, wants }: MessageSnapshot,
    put: (kind: number, payload: unknown, sender: Cell | number | undefined) => void,
  ): void {
    if (wants === 'a stream') return;
    const by = sender as unknown as ActorRef | undefined;
    put(
      kindOf(cell.ref, kind, 'a queued message'),
      payload,
      by === undefined ? undefined : (by.cell ?? by.nodeIndex * 2 ** 32 + by.id),
    );
  }

  private resend(node: number, message: Resent['message']): void {
    const { control, departures, deadLetters, host } = this.kernel;
    if (message.type === 'control') {
      const { request, ...order } = message.message as ControlMessage & { readonly request?: number };
      if (request === undefined) return departures.control(node, order as ControlMessage);
      // The reply is not needed, but slow operations such as a stop are accepted only as requests.
      const reply =
        order.op === 'stop'
          ? this.kernel.use(LaneBarriers).call(node, order)
          : control.call(node, order as ControlMessage);
      reply.catch(() => {});
      return;
    }
    const { to: address, kind, payload, sender: by, wants } = message;
    if (wants === 'a stream') return;
    const to = address as unknown as ActorRef;
    const sender = by as unknown as ActorRef | undefined;
    const index = to.interface.kinds.indexOf(kind);
    if (index < 0) return deadLetters.add(to, 0, payload, 'stopped');
    host.transport.send(node, FrameType.Tell, index, to.id, sender?.id ?? 0, 0, 0, payload, undefined);
  }

  private proceed(cell: Cell, body: Body, resumeCore: (() => void) | undefined): void {
    if ((cell.flags & Flag.Stopped) !== 0) return;
    heartbeat(this.kernel);
    resumeCore?.();
    cell.flags &= ~Flag.Blocked;
    if (beginsAgain(body)) return body.hasStoppedPermanently ? undefined : this.startAgain(cell);
    cell.wake();
  }

  private startAgain(cell: Cell): void {
    this.kernel.lifecycle.revive(cell, WHILE_RESTORED, (failure) => {
      if (failure === undefined) return;
      const reason = { kind: 'error', error: failure.error } as const;
      if (cell.parent instanceof Cell) this.kernel.supervisorOf(cell.parent).onEnd(cell, reason);
      else cell.parent?.childEnded(cell, reason);
    });
  }
}

/** Whether the actor restarts rather than resumes: it had failed, or its core reloads from a disk. */
const beginsAgain = ({ hasFailed, core }: Body): boolean => hasFailed || core?.isInMemory === false;
