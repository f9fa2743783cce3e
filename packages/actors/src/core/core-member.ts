/**
 * One incarnation of a member of a group: it loads its storage, runs the core once that is there, or takes no part and says why. What
 * is no data of it is here, and not in its actor's state.
 */

import { type Core, type CoreShape, isTroupeError, type NodeId, type Ticks } from '@troupe/protocol';
import type { Context } from '../context.ts';
import type { DeadLetterReason } from '../dead-letters/dead-letter.ts';
import { actorError, Refusal } from '../errors.ts';
import type { Down } from '../lifecycle/reason.ts';
import { stash, unstashAll } from '../mailbox/stash.ts';
import { type ActorRef, mustBeRef, type Ref } from '../ref.ts';
import { kindIndex } from '../send.ts';
import { asFailure, CoreProcess } from './core-process.ts';
import type { ProcessRecord, StepOfLife } from './core-record.ts';
import type { CoreStorage, MemoryStorage } from './core-storage.ts';
import type { CoreActorState, CoreSettings, CoreStart, CoreSubscriber, GroupShape } from './define-core.ts';
import { loadStorage } from './load-storage.ts';
import { LINK_WAITING_MAX } from './peer-links.ts';
import { memberName } from './peer-table.ts';
import { isTooDeep, REQUEST_DEPTH_MAX } from './request-depth.ts';

/**
 * Messages put aside until a group is complete: as many as may wait on the way, since those members that are complete
 * talk to this one already. Beyond it, asks are refused, and tells go to the dead letters.
 */
const EARLY_MESSAGES_MAX = LINK_WAITING_MAX;

/** What outlives a restart of the actor on its node. */
export interface Surviving<S extends CoreShape> {
  readonly memory: MemoryStorage<S>;
  readonly subscribers: Set<Ref<CoreSubscriber<S>>>;
  /** Incarnations that have run the core. */
  lives: number;
  /** Its requests are numbered through all of them: messages under way may name one of an earlier incarnation. */
  nextRequest: number;
  /** By which the core's time is ahead of the clock's: it goes on from a snapshot, where that begins anew. */
  ahead: Ticks;
  /** Where its records go: to `memory`, or to a storage of its own that outlives so much. */
  records: 'memory' | CoreStorage<S>['lifetime'];
  /** They ended with its node, and what it had promised with them: no incarnation of it takes part any more. */
  isLost: boolean;
}

export class CoreMember<S extends GroupShape> {
  process: CoreProcess<S> | undefined = undefined;
  /** Why it takes no part, or not yet. Another incarnation would fare no better. */
  refusal: Error | undefined = undefined;
  private readonly core: Core<S>;
  private readonly settings: CoreSettings<S>;
  private readonly state: CoreActorState<S>;
  private readonly ctx: Context;
  private readonly own: Surviving<S>;
  private readonly storage: CoreStorage<S>;
  /**
   * It waits for its storage, and what it is told waits with it: 1. its peers find it by its name, and start; 2. they send to it,
   * and count on links that lose nothing. Not where it starts alone: such a core bears losses, and has no use for what is stale.
   */
  private keepsTold = false;
  private isClosed = false;

  constructor(core: Core<S>, settings: CoreSettings<S>, state: CoreActorState<S>, ctx: Context, own: Surviving<S>) {
    this.core = core;
    this.settings = settings;
    this.state = state;
    this.ctx = ctx;
    this.own = own;
    this.storage = settings.storage?.(state.start) ?? own.memory;
    own.records = this.storage === own.memory ? 'memory' : this.storage.lifetime;
    // One that is killed has no hook.
    ctx.whenOver(() => void this.stopped().catch(() => {}));
  }

  /** @param isFirst nothing is known of it in this life of its node. @param wasHere it was there before, all the same */
  async start(isFirst: boolean, wasHere: boolean): Promise<void> {
    const { state, ctx, own, storage, core } = this;
    const { start } = state;
    checkName(start, ctx);
    for (const subscriber of own.subscribers) {
      if (this.whyDeaf(subscriber) === undefined) ctx.monitor(subscriber as Ref<unknown>);
      else own.subscribers.delete(subscriber);
    }
    if (isFirst && wasHere && core.fold !== undefined && storage.lifetime === 'thread') own.isLost = true;
    if (own.isLost) return this.refuse(recordsLost(ctx), 'a member of a group is not started again');
    await loadStorage(ctx, storage, {
      waits: (failure) => {
        this.refuse(failure, 'a member of a group waits for its storage, which is in use or full, and tries again');
        this.keepsTold = !this.settings.startsAlone;
      },
      failed: (failure) => this.refuse(failure, 'a member of a group is not started: its storage can not be loaded'),
      loaded: (durable) => this.begin(durable, wasHere),
    });
  }

  /** Where a snapshot has found it. @returns what lets it go on */
  goOnFrom(record: ProcessRecord<S>): () => void {
    const running = this.run(undefined, record);
    return () => running.goOn(this.state.start.options.nodes, record);
  }

  message(envelope: { readonly from: NodeId; readonly message: S['Message'] }): void {
    if (typeof envelope !== 'object' || envelope === null || (this.refusal !== undefined && !this.keepsTold)) return;
    const { process: running } = this;
    if (running?.isReady === true) running.message(envelope.from, envelope.message);
    else this.defer('message', envelope);
  }

  /** @throws TROUPE_REFUSED where it takes no part, or too many wait, or an ask is nested too deep */
  request(request: S['Request']): void {
    const { process: running, refusal } = this;
    if (refusal !== undefined) {
      if (this.ctx.question !== undefined) throw refusedBy(refusal);
      if (!this.keepsTold) return this.giveUp('request', request, 'stopped');
    }
    if (isTooDeep(request))
      return this.turnAway(
        'request',
        request,
        `Expected a request of at most ${REQUEST_DEPTH_MAX} nested levels, got more. Flatten what it holds, for example into an array of nodes.`,
      );
    if (running?.isReady === true) running.request(request);
    else this.defer('request', request);
  }

  /** @throws TROUPE_REFUSED where it takes no indications */
  subscribe(subscriber: Ref<CoreSubscriber<S>>): void {
    const deaf = this.whyDeaf(subscriber);
    if (deaf !== undefined) throw refusedBy(deaf);
    this.ctx.monitor(subscriber as Ref<unknown>);
    this.own.subscribers.add(subscriber);
  }

  unsubscribe(subscriber: Ref<CoreSubscriber<S>>): void {
    this.ctx.demonitor(subscriber as Ref<unknown>);
    this.own.subscribers.delete(subscriber);
  }

  /** An actor that was monitored has stopped for good, or its node has ended. */
  gone({ ref, reason }: Down): void {
    const subscriber = ref as unknown as Ref<CoreSubscriber<S>>;
    const mayComeBack = reason.kind === 'killed' && isTroupeError(reason.error, 'TROUPE_NODE_DOWN');
    if (mayComeBack && this.own.subscribers.has(subscriber)) void this.monitorAgain(subscriber);
    else this.own.subscribers.delete(subscriber);
    this.process?.gone(ref);
  }

  /** Each indication to such a one would fail the member. It is logged: most who subscribe do not ask. */
  private whyDeaf(subscriber: Ref<CoreSubscriber<S>>): Error | undefined {
    const ref = mustBeRef(subscriber, this.ctx.cell.kernel);
    try {
      kindIndex(ref, 'tell', 'indication');
      return undefined;
    } catch (error) {
      this.ctx.log.error({ err: error }, 'a member of a group refuses a subscriber that takes no indications');
      return error as Error;
    }
  }

  /** The next life of its node says whether it has come back. */
  private async monitorAgain(subscriber: Ref<CoreSubscriber<S>>): Promise<void> {
    const { ctx, own } = this;
    try {
      await ctx.cell.kernel.nodes.whenUp((subscriber as unknown as ActorRef).nodeIndex);
    } catch {
      own.subscribers.delete(subscriber);
    }
    if (!ctx.revoked && own.subscribers.has(subscriber)) ctx.monitor(subscriber as Ref<unknown>);
  }

  step(step: StepOfLife<S>): void {
    try {
      this.process?.run(step);
    } catch (error) {
      throw asFailure(error);
    }
  }

  async stopped(): Promise<void> {
    this.process?.end();
    if (this.isClosed) return;
    this.isClosed = true;
    await this.storage.close?.();
  }

  private begin(durable: S['Durable'] | undefined, wasHere: boolean): void {
    this.refusal = undefined;
    this.own.lives++;
    try {
      this.run(durable).begin(this.state.start.options.nodes, wasHere || durable !== undefined);
    } catch (error) {
      if (!isTroupeError(error, 'TROUPE_CORE_OPTIONS')) throw asFailure(error);
      this.refuse(error, 'a member of a group is not started: its core refuses its options');
    }
  }

  private run(durable: S['Durable'] | undefined, record?: ProcessRecord<S>): CoreProcess<S> {
    const { ctx, core, state, settings, own, storage } = this;
    const lostStorage = (failure: unknown): void =>
      this.refuse(failure, 'a member of a group has ended: its storage is of no more use');
    const at = record && { state: state.core as S['State'], record };
    const running = new CoreProcess<S>(ctx, core, state.start, settings, own, storage, durable, lostStorage, at);
    this.process = running;
    state.core = running.driver.state;
    return running;
  }

  /** Whoever asks is told why. */
  private refuse(reason: unknown, event: string): void {
    const refusal = reason instanceof Error ? reason : new Error(String(reason));
    this.refusal = refusal;
    this.ctx.log.error({ err: refusal }, event);
    this.process?.end(refusal);
    this.process = undefined;
    // What was put aside is turned away like all that follows.
    this.keepsTold = false;
    unstashAll(this.ctx.cell);
  }

  /** Puts the message aside, up to a bound. */
  private defer(kind: 'message' | 'request', payload: unknown): void {
    const { cell } = this.ctx;
    if ((cell.more?.stash?.size ?? 0) < EARLY_MESSAGES_MAX) return stash(cell, EARLY_MESSAGES_MAX);
    this.turnAway(
      kind,
      payload,
      `Expected at most ${EARLY_MESSAGES_MAX} messages before the group is complete, got one more. Ask again later.`,
    );
  }

  /** What is beyond a bound: whoever asks is told so; what was told goes to the dead letters. @throws TROUPE_REFUSED */
  private turnAway(kind: 'message' | 'request', payload: unknown, why: string): void {
    if (this.ctx.question !== undefined) throw new Refusal(why);
    this.giveUp(kind, payload, 'overflow');
  }

  private giveUp(kind: 'message' | 'request', payload: unknown, reason: DeadLetterReason): void {
    const { cell } = this.ctx;
    cell.kernel.deadLetters.add(cell.ref as ActorRef, cell.type.interface.kinds.indexOf(kind), payload, reason);
  }
}

/** Why this member was not started: with the code of that, where it has one. */
function refusedBy(refusal: Error): Refusal {
  if (!isTroupeError(refusal)) return new Refusal(refusal.message);
  return new Refusal(refusal.message, { ...refusal.data, code: refusal.code });
}

function recordsLost({ cell }: Context): Error {
  return actorError(
    'TROUPE_CORE_STORAGE_LOST',
    `Expected the durable records of ${cell}, got none: they were kept in the memory of its node, which has ended. Give the core a storage on disk, or start a new member under a new id.`,
  );
}

function checkName<S extends GroupShape>({ group, options }: CoreStart<S>, ctx: Context): void {
  const expected = memberName(group, options.self);
  if (ctx.name === expected) return;
  throw actorError(
    'TROUPE_OPTION_INVALID',
    `Expected the member ${options.self} of ${group} to be spawned under the name '${expected}', got '${ctx.name}'. Use spawnGroup, or give the name.`,
  );
}
