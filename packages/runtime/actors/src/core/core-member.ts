/**
 * One incarnation of a group member. It loads the storage and then runs the core, or else rejects requests with the
 * reason why it cannot. It holds everything that is not plain data and so cannot be in the actor's state.
 */

import { type Core, type CoreShape, isTroupeError, type NodeId, type Ticks } from '@troupe/protocol';
import { isFinalFailure } from '@troupe/protocol/internal';
import type { Context } from '../api/context.ts';
import { actorError, Refusal } from '../errors.ts';
import type { Down } from '../lifecycle/reason.ts';
import { stash, unstashAll } from '../mailbox/stash.ts';
import { type ActorRef, mustBeRef, type Ref } from '../send/ref.ts';
import { kindIndex } from '../send/send.ts';
import type { CoreSubscriber, ProcessRecord } from '../snapshot/core-record.ts';
import { asFailure, CoreProcess } from './core-process.ts';
import type { IncarnationStep } from './core-step.ts';
import type { CoreStorage, MemoryStorage } from './core-storage.ts';
import type { CoreActorState, CoreSettings, CoreStart, GroupShape } from './define-core.ts';
import { loadStorage } from './load-storage.ts';
import { LINK_WAITING_MAX } from './peer-links.ts';
import { memberName } from './peer-table.ts';
import { isTooDeep, REQUEST_DEPTH_MAX } from './request-depth.ts';
import { giveUp, turnAway } from './request-queue.ts';
import { monitorStore, type StoreCondition } from './store-health.ts';

/**
 * The most messages stashed until all members are found. It equals the link limit, because members that are ready
 * already send to this one. Beyond it, asks are rejected and tells become dead letters.
 */
const EARLY_MESSAGES_MAX = LINK_WAITING_MAX;

/** The data that survives a restart of the actor, but not of its node. */
export interface Surviving<S extends CoreShape> {
  readonly memory: MemoryStorage<S>;
  readonly subscribers: Set<Ref<CoreSubscriber<S>>>;
  /** The number of incarnations that have run the core. */
  lives: number;
  /** Request ids continue across incarnations, because messages in flight may refer to earlier ones. */
  nextRequest: number;
  /**
   * The offset of the core's time from the clock. After a restore, the core's time continues although the clock starts
   * over.
   */
  ahead: Ticks;
  /** Where records are written: to `memory`, or to a custom storage with this lifetime. */
  records: 'memory' | CoreStorage<S>['lifetime'];
  /** The records were lost with the node, so no incarnation of this member may participate again. */
  isLost: boolean;
}

export class CoreMember<S extends GroupShape> {
  process: CoreProcess<S> | undefined = undefined;
  /** Why the member is not participating, permanently or for now. A restart would not help. */
  refusal: Error | undefined = undefined;
  private readonly core: Core<S>;
  private readonly settings: CoreSettings<S>;
  private readonly state: CoreActorState<S>;
  private readonly ctx: Context;
  private readonly own: Surviving<S>;
  private readonly storage: CoreStorage<S>;
  /**
   * Whether to stash tells while waiting for the storage. Peers can already find this member by name, and they rely on
   * lossless links. False with `startsAlone`, because such a core tolerates loss and has no use for stale messages.
   */
  private keepsMessages = false;
  private isClosed = false;

  constructor(core: Core<S>, settings: CoreSettings<S>, state: CoreActorState<S>, ctx: Context, own: Surviving<S>) {
    this.core = core;
    this.settings = settings;
    this.state = state;
    this.ctx = ctx;
    this.own = own;
    this.storage = settings.storage?.(state.start, { disk: ctx.cell.kernel.host.disk, owner: ctx }) ?? own.memory;
    own.records = this.storage === own.memory ? 'memory' : this.storage.lifetime;
    if (this.storage !== own.memory) monitorStore(ctx, ctx.cell.ref.name ?? ctx.cell.toString(), () => this.condition);
    ctx.whenOver(ctx.cell.kernel.dispatcher.protocols.add(ctx.cell));
    // A killed actor does not run its `stopped` hook.
    ctx.whenOver(() => void this.stopped().catch(() => {}));
  }

  /**
   * @param isFirst this is the member's first incarnation since its node started
   * @param wasHere the member has run before, possibly before its node restarted
   */
  async start(isFirst: boolean, wasHere: boolean): Promise<void> {
    const { state, ctx, own, storage, core } = this;
    const { start } = state;
    checkName(start, ctx);
    for (const subscriber of own.subscribers) {
      if (this.checkSubscriber(subscriber) === undefined) ctx.monitor(subscriber as Ref<unknown>);
      else own.subscribers.delete(subscriber);
    }
    if (isFirst && wasHere && core.fold !== undefined && storage.lifetime === 'thread') own.isLost = true;
    if (own.isLost) return this.reject(recordsLost(ctx), 'a group member cannot restart: its records were lost');
    await loadStorage(ctx, storage, {
      onRetry: (failure) => {
        this.reject(failure, 'a group member is waiting for its storage, which is in use or full, and will retry');
        this.keepsMessages = !this.settings.startsAlone;
      },
      failed: (failure) => this.reject(failure, 'a group member cannot start: its storage failed to load'),
      loaded: (durable) => this.begin(durable, wasHere),
    });
  }

  /** Restores the member from a snapshot. @returns a function that resumes it */
  resumeFrom(record: ProcessRecord<S>): () => void {
    const running = this.run(undefined, record);
    return () => running.proceed(this.state.start.options.nodes, record);
  }

  message(envelope: { readonly from: NodeId; readonly message: S['Message'] }): void {
    if (typeof envelope !== 'object' || envelope === null || (this.refusal !== undefined && !this.keepsMessages))
      return;
    const { process: running } = this;
    if (running?.isReady !== true) return this.defer('message', envelope);
    try {
      running.message(envelope.from, envelope.message);
    } catch (error) {
      this.failWith(error);
    }
  }

  /**
   * @throws TROUPE_REFUSED to an ask if the member is not participating, too many requests are waiting, or the request
   * is nested too deeply
   */
  request(request: S['Request']): void {
    const { process: running, refusal } = this;
    if (refusal !== undefined) {
      if (this.ctx.askRequest !== undefined) throw asRefusal(refusal);
      if (!this.keepsMessages) return giveUp(this.ctx, 'request', request, 'stopped');
    }
    if (isTooDeep(request))
      return turnAway(
        this.ctx,
        'request',
        request,
        `The request is nested more than ${REQUEST_DEPTH_MAX} levels deep. Flatten it, for example into an array of nodes.`,
      );
    if (running?.isReady !== true) return this.defer('request', request);
    try {
      running.request(request);
    } catch (error) {
      this.failWith(error);
    }
  }

  /** @throws TROUPE_REFUSED if the subscriber has no `indication` handler */
  subscribe(subscriber: Ref<CoreSubscriber<S>>): void {
    const invalid = this.checkSubscriber(subscriber);
    if (invalid !== undefined) throw asRefusal(invalid);
    this.ctx.monitor(subscriber as Ref<unknown>);
    this.own.subscribers.add(subscriber);
  }

  unsubscribe(subscriber: Ref<CoreSubscriber<S>>): void {
    this.ctx.demonitor(subscriber as Ref<unknown>);
    this.own.subscribers.delete(subscriber);
  }

  /** Called when a monitored actor has stopped permanently or its node has exited. */
  gone({ ref, reason }: Down): void {
    const subscriber = ref as unknown as Ref<CoreSubscriber<S>>;
    const mayComeBack = reason.kind === 'killed' && isTroupeError(reason.error, 'TROUPE_NODE_DOWN');
    if (mayComeBack && this.own.subscribers.has(subscriber)) void this.monitorAgain(subscriber);
    else this.own.subscribers.delete(subscriber);
    this.process?.peers.forget(ref);
  }

  /**
   * Returns an error if the subscriber has no `indication` handler, since every indication would then fail this member.
   * The error is also logged, because most callers subscribe with `tell`.
   */
  private checkSubscriber(subscriber: Ref<CoreSubscriber<S>>): Error | undefined {
    const ref = mustBeRef(subscriber, this.ctx.cell.kernel);
    try {
      kindIndex(ref, 'tell', 'indication');
      return undefined;
    } catch (error) {
      this.ctx.log.error({ err: error }, 'a group member rejected a subscriber that has no indication handler');
      return error as Error;
    }
  }

  /** Monitors the subscriber again after its node restarts, which reveals whether it was restarted too. */
  private async monitorAgain(subscriber: Ref<CoreSubscriber<S>>): Promise<void> {
    const { ctx, own } = this;
    try {
      await ctx.cell.kernel.nodes.whenUp((subscriber as unknown as ActorRef).nodeIndex);
    } catch {
      own.subscribers.delete(subscriber);
    }
    if (!ctx.revoked && own.subscribers.has(subscriber)) ctx.monitor(subscriber as Ref<unknown>);
  }

  step(step: IncarnationStep<S>): void {
    try {
      this.process?.run(step);
    } catch (error) {
      if (this.process !== undefined) this.process.failure = error;
      this.failWith(asFailure(error));
    }
  }

  /** Leaves the error to the supervisor, unless a restart would only repeat it. */
  private failWith(error: unknown): void {
    if (!isFinalFailure(error)) throw error;
    this.reject(error, 'a group member stopped participating: a restart would repeat its failure');
  }

  async stopped(): Promise<void> {
    this.process?.end();
    if (this.isClosed) return;
    this.isClosed = true;
    await this.storage.close?.();
  }

  private get condition(): StoreCondition {
    if (this.refusal !== undefined) return { problem: `Its member cannot run: ${this.refusal.message}` };
    return this.process === undefined ? { problem: 'It is being loaded.' } : { failedWrite: this.process.failedWrite };
  }

  private begin(durable: S['Durable'] | undefined, wasHere: boolean): void {
    this.refusal = undefined;
    this.own.lives++;
    try {
      this.run(durable).begin(this.state.start.options.nodes, wasHere || durable !== undefined);
    } catch (error) {
      if (!isTroupeError(error, 'TROUPE_CORE_OPTIONS')) return this.failWith(asFailure(error));
      this.reject(error, 'a group member cannot start: its core rejected the options');
    }
  }

  private run(durable: S['Durable'] | undefined, record?: ProcessRecord<S>): CoreProcess<S> {
    const { ctx, core, state, settings, own, storage } = this;
    const lostStorage = (failure: unknown): void =>
      this.reject(failure, 'a group member stopped participating: its storage failed permanently');
    const at = record && { state: state.core as S['State'], record };
    const running = new CoreProcess<S>(ctx, core, state.start, settings, own, storage, durable, lostStorage, at);
    this.process = running;
    state.core = running.driver.state;
    return running;
  }

  /** Stops participating. Pending and later asks are rejected with the reason. */
  private reject(reason: unknown, event: string): void {
    const refusal = reason instanceof Error ? reason : new Error(String(reason));
    this.refusal = refusal;
    this.ctx.log.error({ err: refusal }, event);
    this.process?.end(refusal);
    this.process = undefined;
    // Stashed messages are rejected in the same way as later ones.
    this.keepsMessages = false;
    unstashAll(this.ctx.cell);
  }

  /** Stashes the message, up to a limit. */
  private defer(kind: 'message' | 'request', payload: unknown): void {
    const { cell } = this.ctx;
    if ((cell.cold?.stash?.size ?? 0) < EARLY_MESSAGES_MAX) return stash(cell, EARLY_MESSAGES_MAX);
    turnAway(
      this.ctx,
      kind,
      payload,
      `The group is not complete yet, and ${EARLY_MESSAGES_MAX} messages are already waiting. Try again later.`,
    );
  }
}

/** Wraps an error in a `Refusal`, keeping its code and data if it has them. */
function asRefusal(refusal: Error): Refusal {
  if (!isTroupeError(refusal)) return new Refusal(refusal.message);
  return new Refusal(refusal.message, { ...refusal.data, code: refusal.code });
}

function recordsLost({ cell }: Context): Error {
  return actorError(
    'TROUPE_CORE_STORAGE_LOST',
    `The durable records of ${cell} were lost, because they were in the memory of a node that exited. Give the core a storage on disk, or start a new member with a new id.`,
  );
}

function checkName<S extends GroupShape>({ group, options }: CoreStart<S>, ctx: Context): void {
  const expected = memberName(group, options.self);
  if (ctx.name === expected) return;
  throw actorError(
    'TROUPE_OPTION_INVALID',
    `The member ${options.self} of ${group} must be spawned with the name '${expected}', not '${ctx.name}'. Use spawnGroup, or pass that name to spawn.`,
  );
}
