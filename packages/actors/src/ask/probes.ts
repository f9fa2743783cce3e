/**
 * Finds actors that wait for one another in a ring, by edge-chasing probes.
 *
 * Chandy, Misra, Haas, "Distributed deadlock detection" (1983), the AND model. An actor waits for an answer: an async
 * handler that awaits an ask handles nothing else. Or it waits for room, paused or in a handler that awaits `ref.room()`: in a
 * full mailbox, or on the way to another node, which the full mailbox of an actor there holds up. A wait that is old enough
 * sends a probe along such edges, on whatever nodes they lie; one that comes back to its initiator proves the ring. An actor passes
 * on each initiator's probe once a look, or there would be one for each way through many that wait. Each probe names the wait that
 * it was started for, so a stale one proves nothing. The initiator with the greatest address in the ring
 * breaks it: where somebody in it waits for room, that one goes on over the bound; a ring of asks alone is reported, and its
 * asks to the next fail.
 *
 * So a probe ends where it comes to a greater address than its initiator's (Chang, Roberts, 1979). Askers are mostly older than whom
 * they ask, and so a probe goes a few steps along a deep chain, not all of it.
 */

import type { Cell } from '../cell.ts';
import { Flag } from '../cell.ts';
import type { Context } from '../context.ts';
import { actorError } from '../errors.ts';
import type { Milliseconds } from '../host.ts';
import type { Kernel } from '../kernel.ts';
import { SetsByKey } from '../naming/sets-by-key.ts';
import type { ControlMessage, MessageOf } from '../nodes/control.ts';
import type { Address } from '../nodes/wire.ts';
import type { ActorRef } from '../ref.ts';
import { Stat } from '../stats.ts';
import type { PendingAsk } from './pending-ask.ts';
import type { Question } from './question.ts';

type Probe = MessageOf<'probe'>;

/** An actor that waits: an ask, or for room. */
interface Wait {
  readonly asker: Cell | undefined;
  readonly settled: boolean;
}

/** A pause by backpressure. */
class Block implements Wait {
  readonly asker: Cell;
  settled = false;
  /** Known since the look before the last. */
  serial = 0;

  constructor(asker: Cell) {
    this.asker = asker;
  }
}

/** A handler that awaits `ref.room()`. */
class RoomWait extends Block {
  readonly target: ActorRef;
  /** Without room. */
  readonly goOn: () => void;

  constructor(asker: Cell, target: ActorRef, goOn: () => void) {
    super(asker);
    this.target = target;
    this.goOn = goOn;
  }
}

/** How old an ask must be before it is looked at. Most are answered long before. */
const AGE: Milliseconds = 200;
/** Asks kept at least before those that are answered are let go of. */
const COMPACT_MIN = 1_024;
const NO_ASKS: readonly PendingAsk[] = [];
/** A ring of more actors than this is left to its deadlines. */
const HOPS_MAX = 256;

/** Where an initiator's probes of one look have passed, and after how many hops. */
interface Passed {
  readonly look: number;
  readonly hops: Map<Cell, number>;
}

export class Probes {
  private readonly kernel: Kernel;
  /** Asks by actors of this node that are not answered yet, by asker. */
  private readonly waits = new SetsByKey<Cell, PendingAsk>();
  /** Of these, as of the last look, those that are followed. */
  private readonly followed = new Map<Cell, ReadonlySet<PendingAsk>>();
  private fresh: PendingAsk[] = [];
  private compactAt = COMPACT_MIN;
  private readonly blocks = new Map<Cell, Block>();
  private readonly roomWaits = new SetsByKey<Cell, RoomWait>();
  private readonly bySerial = new Map<number, Wait>();
  private serial = 0;
  private looks = 0;
  /** By initiator. */
  private readonly passed = new Map<string, Passed>();
  private isArmed = false;

  constructor(kernel: Kernel) {
    this.kernel = kernel;
  }

  /** An actor asks. Costs a push; all else waits until the ask is old. */
  onAsk(ask: PendingAsk): void {
    // Nearly all are answered by now: at that length they are let go of, which costs a look each in all.
    if (this.fresh.push(ask) >= this.compactAt) {
      this.fresh = this.fresh.filter(({ settled }) => !settled);
      this.compactAt = Math.max(COMPACT_MIN, this.fresh.length * 2);
    }
    this.arm();
  }

  /** Cancels what an actor has asked in order to answer a question that is no longer waited for. */
  cancelBehind(asker: Cell, question: Question): void {
    for (const ask of this.asksBehind(asker, question)) ask.cancelNested();
  }

  /** Cancels what the handler under way has asked: its actor is told to stop. What others of it left open stays so. */
  cancelStopping(asker: Cell, question: Question | undefined, reason: Error): void {
    for (const ask of this.asksBehind(asker, question)) ask.cancelStopping(reason);
  }

  /** What it has asked and not been answered. */
  openAsks(asker: Cell): readonly PendingAsk[] {
    if (this.fresh.length > 0) this.sortFresh();
    const asks = this.waits.of(asker);
    return asks.size === 0 ? NO_ASKS : [...asks].filter(({ settled }) => !settled);
  }

  /** The actor is started again: what it has asked in its life before leads to nothing. */
  forget(asker: Cell): void {
    this.sortFresh();
    const asks = this.waits.take(asker);
    if (asks.size === 0) return;
    for (const [serial, wait] of this.bySerial) if (asks.has(wait as PendingAsk)) this.bySerial.delete(serial);
  }

  private asksBehind(asker: Cell, question: Question | undefined): PendingAsk[] {
    this.sortFresh();
    return [...this.waits.of(asker)].filter(({ parent }) => parent === question);
  }

  /** An actor is paused by backpressure. */
  onBlock(cell: Cell): void {
    this.blocks.set(cell, new Block(cell));
    this.arm();
  }

  onUnblock(cell: Cell): void {
    const block = this.blocks.get(cell);
    if (block === undefined) return;
    block.settled = true;
    this.blocks.delete(cell);
  }

  /** A handler awaits room at `target`: until there is some, it is let go on without, or nobody wants it any more. */
  untilRoom(ctx: Context, target: ActorRef): Promise<void> {
    const [room, over] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    this.kernel.admission.room(target, over.promise).then(room.resolve, room.reject);
    const wait = new RoomWait(ctx.cell, target, room.resolve);
    this.roomWaits.add(ctx.cell, wait);
    this.arm();
    return ctx.waitWhileWanted(room.promise).finally(() => {
      this.endRoomWait(wait);
      over.resolve();
    });
  }

  /** @returns whether a handler of the actor awaited room */
  goOnWithoutRoom(asker: Cell): boolean {
    const waits = this.roomWaits.take(asker);
    for (const wait of waits) {
      wait.settled = true;
      wait.goOn();
    }
    return waits.size > 0;
  }

  private endRoomWait(wait: RoomWait): void {
    wait.settled = true;
    this.roomWaits.delete(wait.asker, wait);
  }

  onProbe(from: number, probe: Probe): void {
    if (probe.hops > HOPS_MAX) return;
    const { arrivals } = this.kernel;
    const cell = this.kernel.exported(probe.id);
    if (cell !== undefined && (probe.correlation === 0 || arrivals.questionOf(from, probe.correlation) !== undefined))
      return this.chase(cell, probe);
    // The ask is still on its way, or what is waited for is the way itself.
    const way = probe.way ?? ([this.kernel.index, from] as const);
    for (const holding of arrivals.holdingUp(from)) this.chase(holding, { ...probe, way });
  }

  private arm(): void {
    if (this.isArmed) return;
    this.isArmed = true;
    this.kernel.timers.after(AGE, () => this.look());
  }

  /** Looks at the waits that were fresh a while ago; those that last are chased, and again for as long as they do. */
  private look(): void {
    this.isArmed = false;
    this.looks++;
    this.passed.clear();
    this.followed.clear();
    this.sortFresh();
    for (const cell of this.waits.keys()) {
      for (const ask of this.waits.of(cell)) if (ask.settled) this.waits.delete(cell, ask);
      this.followed.set(cell, firstAndLast(this.waits.of(cell)));
    }
    for (const [serial, wait] of this.bySerial) {
      if (wait.settled) this.bySerial.delete(serial);
      else this.start(serial, wait);
    }
    for (const block of this.blocks.values()) this.number(block);
    for (const cell of this.roomWaits.keys()) for (const wait of this.roomWaits.of(cell)) this.number(wait);
    if (this.waits.size > 0 || this.blocks.size > 0 || this.roomWaits.size > 0) this.arm();
  }

  private number(block: Block): void {
    if (block.serial !== 0) return;
    block.serial = ++this.serial;
    this.bySerial.set(block.serial, block);
  }

  /** Those that are still open, by asker. */
  private sortFresh(): void {
    for (const ask of this.fresh.splice(0)) {
      if (ask.settled) continue;
      this.waits.add(ask.asker as Cell, ask);
      this.bySerial.set(++this.serial, ask);
    }
  }

  private start(serial: number, wait: Wait): void {
    const asker = wait.asker as Cell;
    const isBlock = wait instanceof Block;
    if (!isBlock && !(isWaiting(asker) && this.followed.get(asker)?.has(wait as PendingAsk))) return;
    const probe: Probe = {
      op: 'probe',
      initiator: serial,
      node: this.kernel.index,
      look: this.looks,
      id: 0,
      correlation: 0,
      path: [asker.toString()],
      hops: 0,
      blocked: undefined,
      way: undefined,
    };
    if (wait instanceof RoomWait) this.followRoomWait(wait, probe);
    else if (isBlock) this.followBlock(asker, probe);
    else this.followAsk(wait as PendingAsk, probe);
  }

  /** The probe has come to an actor that somebody waits for. */
  private chase(cell: Cell, probe: Probe): void {
    const isBlocked = (cell.flags & Flag.Blocked) !== 0;
    if (!isBlocked && !isWaiting(cell)) return;
    const name = cell.toString();
    const initiator = probe.node === this.kernel.index ? this.bySerial.get(probe.initiator) : undefined;
    if (initiator !== undefined && initiator.asker === cell) {
      if (!initiator.settled) this.close(initiator, { ...probe, path: [...probe.path, name] });
      return;
    }
    if (name > (probe.path[0] as string) || probe.hops >= HOPS_MAX || this.hasPassed(cell, probe)) return;
    const next = { ...probe, path: [...probe.path, name], hops: probe.hops + 1 };
    if (isWaiting(cell))
      for (const ask of this.followed.get(cell) ?? NO_ASKS) if (!ask.settled) this.followAsk(ask, next);
    if (isBlocked) this.followBlock(cell, next);
    for (const wait of this.roomWaits.of(cell)) this.followRoomWait(wait, next);
  }

  /** By a way that was no longer: with more hops behind it a probe may not reach as far. */
  private hasPassed(cell: Cell, { node, initiator, look, hops }: Probe): boolean {
    const key = `${node}/${initiator}`;
    let passed = this.passed.get(key);
    if (passed?.look !== look) {
      passed = { look, hops: new Map() };
      this.passed.set(key, passed);
      // The next look lets go of it.
      this.arm();
    }
    if ((passed.hops.get(cell) ?? HOPS_MAX) <= hops) return true;
    passed.hops.set(cell, hops);
    return false;
  }

  private followAsk({ target, correlation, isLeft }: PendingAsk, probe: Probe): void {
    // Its asker waits for something else, and will go on.
    if (isLeft) return;
    if (target.cell !== undefined) this.chase(target.cell, probe);
    else if (target.nodeIndex !== this.kernel.index)
      this.send(target.nodeIndex, { ...probe, id: target.id, correlation });
  }

  private followRoomWait({ asker, target }: RoomWait, probe: Probe): void {
    // What a handler left running keeps nobody waiting.
    if (!isWaiting(asker)) return;
    const next = { ...probe, blocked: probe.blocked ?? this.addressOf(asker) };
    if (target.cell !== undefined) return this.chase(target.cell, next);
    const isWayFull = !this.kernel.host.transport.hasRoom(target.nodeIndex);
    this.send(target.nodeIndex, { ...next, id: isWayFull ? 0 : target.id, correlation: 0 });
  }

  private addressOf(cell: Cell): Address {
    return [this.kernel.index, this.kernel.refs.exportId(cell)];
  }

  private followBlock(cell: Cell, probe: Probe): void {
    const { blockedOn, blockedOnNode } = cell.extra;
    const blocked = probe.blocked ?? this.addressOf(cell);
    if (blockedOn !== undefined) this.chase(blockedOn, { ...probe, blocked });
    else if (blockedOnNode !== undefined) this.send(blockedOnNode, { ...probe, blocked, id: 0, correlation: 0 });
  }

  private send(node: number, message: ControlMessage): void {
    if (node === this.kernel.index) void this.kernel.control.call(node, message);
    else if (this.kernel.isUp(node)) this.kernel.departures.control(node, message);
  }

  /** The probe has come back. */
  private close(wait: Wait, { path, blocked, way }: Probe): void {
    if (blocked === undefined && way === undefined) return this.report(wait as PendingAsk, path);
    this.kernel.host.log.debug({ path }, 'backpressure holds up a ring of actors; one goes on over its bound');
    if (blocked !== undefined) this.send(blocked[0], { op: 'let-go', id: blocked[1] });
    else if (way !== undefined) this.send(way[0], { op: 'let-through', from: way[1] });
  }

  private report(ask: PendingAsk, path: readonly string[]): void {
    (this.kernel.stats[Stat.Deadlocks] as number)++;
    this.kernel.observers.tell({ type: 'deadlock', path });
    this.kernel.host.log.error({ path }, 'asks wait for one another in a ring');
    const error = actorError(
      'TROUPE_ASK_DEADLOCK',
      `Expected an answer to '${ask.kindName}' from ${ask.target}, got a ring of actors that wait for one another: ${path.join(' → ')}. Let one of them tell instead of ask.`,
      { path, target: ask.target.toString(), kind: ask.kindName },
    );
    // Its others to that actor wait behind this one. Those that an earlier handler has left open are answered once it goes on.
    for (const other of this.waits.of(ask.asker as Cell))
      if (other.target === ask.target && !other.isLeft) other.abandon(error);
  }
}

/**
 * Of an actor's asks to each other one. Those between get no farther than the last, and are not answered before the first: to
 * follow 100,000 asks of one handler each by itself keeps a node busy with nothing else.
 */
function firstAndLast(asks: ReadonlySet<PendingAsk>): ReadonlySet<PendingAsk> {
  if (asks.size <= 2) return asks;
  const first = new Map<ActorRef, PendingAsk>();
  const last = new Map<ActorRef, PendingAsk>();
  for (const ask of asks) {
    if (!first.has(ask.target)) first.set(ask.target, ask);
    last.set(ask.target, ask);
  }
  return new Set([...first.values(), ...last.values()]);
}

const isWaiting = (cell: Cell): boolean => (cell.flags & Flag.Suspended) !== 0;
