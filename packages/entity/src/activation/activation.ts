/**
 * One entity in memory. It runs handlers one at a time on a working state, and commits each that succeeds to its
 * `Contents`. Handlers do not wait for saves: only their replies and sends do, in `outputs`.
 */

import { actorError } from '@troupe/actors';
import { type ActorLogger, actorLogger, type BareKernel, EntityAddress } from '@troupe/actors/host';
import { Defaults } from '@troupe/actors/internal';
import { assert } from '@troupe/protocol';
import { Collection } from '../data/collection.ts';
import { digestOf } from '../data/payload-digest.ts';
import { decodeValue, encodeState, encodeValue, type RefResolver } from '../data/values.ts';
import type { EntityType, Handler, PassivationReason } from '../definition/define-entity.ts';
import { isTroupeFailure, type ReadHealth } from '../delivery/blame.ts';
import { Inbox } from '../delivery/inbox.ts';
import { OutputGate, StateOwner } from '../delivery/output-gate.ts';
import type { Receiver, Refund, Sender } from '../delivery/parties.ts';
import { orderError } from '../delivery/request-order.ts';
import { encodeReply } from '../delivery/requests.ts';
import { Fifo, job, type Output, type Step, type Work } from '../delivery/work.ts';
import { entityError, moved, nameOf } from '../errors.ts';
import { namespaceOf } from '../namespaces.ts';
import { type Answer, type Command, Outcome } from '../routing/protocol.ts';
import { isEnforced } from '../safeguards.ts';
import { CallContext } from './call-context.ts';
import { Contents } from './contents.ts';
import { mustNotGrow } from './growth.ts';
import type { Running } from './invoker.ts';
import { LiveParts } from './live-parts.ts';
import { type Phase, transition } from './phase.ts';
import type { Surroundings } from './surroundings.ts';
import { WakeUps } from './wake-ups.ts';

const NONE: readonly never[] = [];

export class Activation implements Sender, Receiver<CallContext> {
  readonly surroundings: Surroundings;
  readonly type: EntityType;
  readonly key: string;
  /** `type/key`. */
  readonly id: string;
  readonly shard: number;
  readonly epoch: number;
  readonly contents: Contents = new Contents(this);
  outputs: Output[] = [];
  /** The calls that `run` has not seen yet. */
  arrived: Work[] = [];
  /** The handlers that are awaiting. */
  readonly awaiting: Running[] = [];
  /** The gate of the handler that has the working state. */
  writer: OutputGate | undefined = undefined;
  /** The outputs that wait for the batch in flight, unless the entity was abandoned. */
  savingOutputs: readonly Output[] | undefined = undefined;
  usedAt = 0;
  /** Whether the next handler first checks that no other code has changed the working state. */
  checksState = false;
  /** The streams, background work and resources. */
  live: LiveParts | undefined = undefined;
  reads: ReadHealth | undefined = undefined;
  /** For the last attempts that were counted. If the store fails, the next activation on this node gets them. */
  refunds: readonly Refund[] = NONE;
  private currentPhase: Phase = 'loading';
  private state: unknown = undefined;
  private stateOwner = new StateOwner();
  /** Whether the next handler needs a new working state, because work that the last one left running could change it. */
  private isStateExposed = false;
  /** The work that waits for the running handler. */
  private queue: Fifo<Work> | undefined = undefined;
  /** The number of calls in `arrived` that are known to wait for the `activated` hook. */
  private blockedByHook = 0;
  /** Set while a blank entity is in memory only for Troupe's own work. Its hooks could bring an erased entity back. */
  private isDormant = false;
  private awaitsSlice = false;
  private wakeUps: WakeUps | undefined = undefined;
  /** Set while a counted attempt is being saved or is running. `waiting` is the work that waits for the save. */
  private attempt: { readonly refund: Refund; waiting: Work | undefined } | undefined = undefined;

  constructor(surroundings: Surroundings, type: EntityType, key: string, id: string, shard: number, epoch: number) {
    this.surroundings = surroundings;
    this.type = type;
    this.key = key;
    this.id = id;
    this.shard = shard;
    this.epoch = epoch;
  }

  get kernel(): BareKernel {
    return this.surroundings.kernel;
  }

  get log(): ActorLogger {
    return actorLogger(this.kernel.host.log, { entity: this.type.name, key: this.key });
  }

  get liveParts(): LiveParts {
    return (this.live ??= new LiveParts(this));
  }

  get phase(): Phase {
    return this.currentPhase;
  }

  /** Whether the entity must start no further handler. */
  get isClosed(): boolean {
    return this.phase === 'closing' || this.phase === 'aborting' || this.phase === 'removed';
  }

  get isSaving(): boolean {
    return this.savingOutputs !== undefined;
  }

  /** Whether every call that started has been answered, and every change saved. */
  get isSettled(): boolean {
    return this.awaiting.length === 0 && this.outputs.length === 0 && !this.isSaving;
  }

  /** Whether the entity can be passivated. */
  get isIdle(): boolean {
    const isBusy = this.live?.isBusy || this.contents.isBusy;
    return this.arrived.length === 0 && this.queue === undefined && this.isSettled && !isBusy;
  }

  now(): number {
    return Math.floor(this.kernel.host.clock.wall());
  }

  /** @param owner The owner of the refs in the value. */
  decode(bytes: Uint8Array, owner?: OutputGate | StateOwner): unknown {
    return decodeValue(bytes, this.refsOf(owner));
  }

  refsOf(owner: OutputGate | StateOwner | undefined): RefResolver {
    return (type, key) => {
      const { kernel, definition } = this.surroundings.refs(type, key) as EntityAddress;
      return new EntityAddress(kernel, definition, key, owner);
    };
  }

  /** @throws TROUPE_UNKNOWN_HANDLER */
  handlerOf(kind: string): Handler['run'] {
    const handler = this.type.handlers.get(kind);
    if (handler !== undefined && handler.mode !== 'stream')
      return handler.mode === 'write' ? handler.run : this.onCopy(kind, handler);
    throw actorError(
      'TROUPE_UNKNOWN_HANDLER',
      `This version of ${this.type.name} has no handler ${JSON.stringify(kind.slice(0, 64))}.`,
    );
  }

  /** Calls the handler of a stored message. */
  handle(kind: string, state: unknown, payload: Uint8Array, ctx: CallContext): unknown {
    return this.handlerOf(kind)(state, this.decode(payload, ctx.caller), ctx);
  }

  /** Returns undefined if the entity cannot have a collection. */
  optionalCollection(hasItems = false): Collection | undefined {
    const stored = this.contents.collection || !this.type.durable ? undefined : this.surroundings.itemsOf(this);
    return (this.contents.collection ??= stored && new Collection(stored, hasItems));
  }

  /** @throws TROUPE_ENTITY_ITEMS_UNSUPPORTED */
  collection(hasItems = false): Collection {
    const collection = this.optionalCollection(hasItems);
    if (collection !== undefined) return collection;
    const reason = this.type.durable ? 'its store has no loadItems and listItems' : 'it is not durable';
    throw entityError(
      'TROUPE_ENTITY_ITEMS_UNSUPPORTED',
      `${nameOf(this.type.name, this.key)} cannot have items: ${reason}.`,
    );
  }

  /** Loads the entity and starts its calls. `onFailed` gets the error of loading, of `init` or of the `activated` hook. */
  start(record: Uint8Array | undefined, onFailed: (error: unknown) => void): void {
    let loading: Promise<void> | undefined;
    try {
      loading = this.contents.load(record);
      this.resetState();
    } catch (error) {
      return onFailed(error);
    }
    if (loading === undefined) return this.activate(onFailed);
    loading.then(
      () => this.isClosed || this.activate(onFailed),
      (error: unknown) => this.isClosed || onFailed(error),
    );
  }

  private activate(onFailed: (error: unknown) => void): void {
    const { contents } = this;
    if (contents.isOnlySwept) return this.surroundings.unload(this);
    if (this.refunds.length > 0) this.refunds = this.refunds.filter((refund) => refund(contents, true));
    this.become('activating');
    const begin = (): void => {
      this.becomeActive();
      // A save deletes the attachments that a crash has left behind, and stores the refunds.
      if (contents.isBusy || this.refunds.length > 0) this.saveLater();
      contents.outbox?.resend();
      contents.inbox?.schedule();
      // The store's index may have been postponed while the entity could not be activated.
      if (contents.reminders.some(([, , dueAt]) => dueAt < this.now())) this.saveLater();
    };
    this.isDormant = contents.isBlank && contents.inbox?.isEmpty !== false && !this.needsHandler;
    if (this.isDormant) begin();
    else this.runHook(begin, onFailed);
    this.run();
  }

  private get needsHandler(): boolean {
    return !this.arrived.every((work) => this.contents.needsNoHandler(work));
  }

  private runHook(onDone: () => void, onFailed: (error: unknown) => void): void {
    const { activated } = this.type.hooks;
    if (activated === undefined) return onDone();
    this.write(job(undefined), {
      kind: 'activated',
      run: activated,
      finish: (answer) => {
        if (this.isClosed) return answer;
        if (answer[0] === Outcome.Value) onDone();
        else onFailed(answer[1]);
        return answer;
      },
    });
  }

  private becomeActive(): void {
    this.become('active');
    for (const work of this.arrived.slice(0, this.blockedByHook)) this.surroundings.deadlocks.unwatch(this, work);
    this.blockedByHook = 0;
  }

  /** Runs the postponed hook. If it fails, the waiting calls get its error, and the next call tries again. */
  private endDormancy(): void {
    this.isDormant = false;
    this.become('activating');
    const onFailed = (err: unknown): void => {
      this.log.error({ err }, 'an entity could not be activated');
      this.isDormant = true;
      this.becomeActive();
      for (const work of this.arrived.splice(0)) work.answer([Outcome.Error, err]);
    };
    this.runHook(() => this.becomeActive(), onFailed);
  }

  /** Starts the calls that can run now. */
  run(): void {
    if (this.isDormant && this.phase === 'active' && this.needsHandler) this.endDormancy();
    if (this.phase === 'activating') return this.watchHook();
    if (this.phase !== 'active' || this.awaitsSlice) return;
    this.drain();
    this.live?.startStreams();
    const { arrived } = this;
    this.arrived = [];
    for (let index = 0; index < arrived.length; index++) {
      if (this.yieldsThread()) {
        this.arrived = arrived.slice(index).concat(this.arrived);
        return;
      }
      this.accept(arrived[index] as Work);
      this.drain();
    }
  }

  enqueue(work: Work): void {
    if (!this.isClosed) (this.queue ??= new Fifo()).push(work);
  }

  /** Runs the queued work until a handler awaits. */
  drain(): void {
    while (this.queue !== undefined && this.canWrite && !this.yieldsThread()) {
      const work = this.queue.shift();
      if (work === undefined) this.queue = undefined;
      else this.execute(work);
    }
  }

  /** Returns whether the node's time slice is used up. If so, `run` is called in a later one. */
  private yieldsThread(): boolean {
    const { slice } = this.surroundings.invoker;
    if (this.awaitsSlice || !slice.isUsedUp()) return this.awaitsSlice;
    this.awaitsSlice = true;
    void slice.next(this.type).then(() => {
      this.awaitsSlice = false;
      this.kernel.current.as(undefined, () => this.run());
    });
    return true;
  }

  /** Continues with the queued work, which may have been waiting for a save or for the outbox. */
  resume(): void {
    if (this.queue !== undefined && this.writer === undefined) this.surroundings.schedule(this);
  }

  /** Answers a call and runs `sends` once everything so far is saved. */
  output(work: Work, answer: Answer, sends: Output['sends'] = NONE): void {
    this.outputs.push({ work, answer, sends });
    this.surroundings.onOutput(this);
  }

  /** Writes the record, and then calls `then`. */
  save(then?: () => void): void {
    this.contents.isDirty = true;
    this.output(job(undefined), [Outcome.Value], then && [then]);
  }

  /** Writes the record soon, unless another change writes it first. */
  saveLater(): void {
    this.surroundings.saveLater(this);
  }

  /** Calls `run` once the caller's count of an attempt is durable. A graceful stop or a failed save leads to `refund`. */
  saveAttempt(run: () => void, refund: Refund, work: Work = job(undefined)): void {
    this.refunds = [...this.refunds.slice(-2), refund];
    const attempt = (this.attempt = { refund, waiting: work as Work | undefined });
    this.save(() => {
      if (this.isClosed) return;
      attempt.waiting = undefined;
      (this.queue ??= new Fifo()).unshift(job(run, work.answer));
      this.resume();
    });
  }

  /** Runs the `releasing` hook before a graceful close, unless a handler still has the state. Resolves after its save. */
  release(reason: PassivationReason): Promise<unknown> | undefined {
    const { releasing } = this.type.hooks;
    if (releasing === undefined || this.phase !== 'active' || this.writer !== undefined) return undefined;
    // The hook would end the attempt that waits, and `close` must still find it.
    const { attempt } = this;
    const run: Step<CallContext>['run'] = (state, ctx) => releasing(state, ctx, reason);
    const saved = new Promise((resolve) => this.write(job(undefined, resolve), { kind: 'releasing', run }));
    this.attempt = attempt;
    return saved;
  }

  /** Starts no further handler, aborts the running ones, and returns the calls that have not started, in order. */
  close(): Work[] {
    const { attempt } = this;
    const unstarted = [
      ...(attempt?.waiting ? [attempt.waiting] : []),
      ...(this.queue?.toArray() ?? []),
      ...this.arrived.splice(0),
    ];
    if (!this.isClosed) this.become(this.phase === 'active' ? 'closing' : 'aborting');
    this.queue = this.attempt = undefined;
    attempt?.refund(this.contents, false);
    if (attempt !== undefined || this.contents.postponedTo !== 0) this.saveLater();
    this.contents.postponedTo = 0;
    for (const { gate } of [...this.awaiting]) gate.abort(moved(this));
    this.live?.abort();
    return unstarted;
  }

  /** Records that the entity has left memory. @returns whether it had become active */
  remove(): boolean {
    const wasActive = !this.isDormant && (this.phase === 'active' || this.phase === 'closing');
    this.become('removed');
    if (wasActive) this.checkState();
    return wasActive;
  }

  /** Logs a warning if code has changed `state`, which was decoded from `bytes`. @returns whether it has */
  reportChange(state: unknown, bytes: Uint8Array, by: string, kind?: string): boolean {
    try {
      if (Buffer.compare(encodeValue('state', state), bytes) === 0) return false;
    } catch {
      // It could be encoded before.
    }
    this.log.warn({ kind }, `${by} changed the state of an entity; only a running handler's changes are saved`);
    return true;
  }

  /** Returns the error for a read-only handler or a stream that has changed its copy of the state, if that is one. */
  changeError(kind: string): Error | undefined {
    if (!isEnforced(this.kernel, 'isolatesEntityState')) return undefined;
    const message = `The handler '${kind}' of ${nameOf(this.type.name, this.key)} changed the state, but a read-only handler or a stream cannot save it. Use an ordinary handler, or change a copy, such as the result of toSorted().`;
    return entityError('TROUPE_ENTITY_READ_ONLY', message);
  }

  /** Returns the encoding of the working state, or no bytes if it has none. */
  encodeState(): Uint8Array {
    try {
      return encodeValue('state', this.state);
    } catch {
      return new Uint8Array(0);
    }
  }

  /** Reports a change that was made to the working state after its handler had finished. */
  checkState(): void {
    this.checksState = false;
    if (this.writer === undefined && this.reportChange(this.state, this.contents.state, 'unawaited work'))
      this.kernel.use(Defaults).warn('isolatesEntityState');
  }

  /** Runs code that cannot change the entity, without waiting for the running handler. */
  read(work: Work, kind: string, run: (ctx: CallContext) => unknown): void {
    const gate = new OutputGate(this, true, work.origin?.chain);
    const ctx = new CallContext(gate, 'read');
    const commit = (value: unknown): unknown => {
      const reply = this.kernel.copy(value, 'reply');
      this.contents.mustHaveRoomForTells(gate);
      this.contents.commitTells(gate);
      return reply;
    };
    this.surroundings.invoker.invoke({
      work,
      gate,
      kind,
      isMessage: false,
      run: () => run(ctx),
      commit,
      finish: undefined,
    });
  }

  /** Runs code on the working state, and commits or discards its changes. */
  write(work: Work, step: Step<CallContext>): void {
    assert(this.writer === undefined, 'one handler at a time to change an entity');
    assert(this.phase === 'active' || this.phase === 'activating', 'a handler to start on a loaded, open entity');
    if (this.checksState) this.checkState();
    if (this.isStateExposed) this.resetState();
    this.isStateExposed = this.surroundings.isolatesState && namespaceOf(this.id) === 'entity';
    const { contents, state } = this;
    const { kind, isMessage = false } = step;
    const gate = (this.writer = this.stateOwner.gate = new OutputGate(this, true, work.origin?.chain));
    const ctx = new CallContext(gate, 'write', step.reminders, step.reminder);
    const commit = (value: unknown): unknown => {
      const reply = step.finish === undefined ? this.kernel.copy(value, 'reply') : undefined;
      const { requestId } = work;
      const kept = requestId === undefined ? undefined : encodeReply(value);
      contents.mustHaveRoomForTells(gate);
      if (this.surroundings.fullMembers.length > 0) mustNotGrow(this, work, step, ctx);
      let hasNewRefs = false;
      const visit = ({ owner }: EntityAddress): unknown => (hasNewRefs ||= owner !== this.stateOwner);
      if (ctx.isErased) contents.erase(contents.initialState());
      else contents.update(encodeState(state, visit), ctx.pendingReminders);
      // Nothing can fail from here on.
      ctx.commit();
      contents.classify(state);
      const requestKind = this.requestKind(kind, work, step.digest);
      if (requestId !== undefined)
        contents.remember(requestKind, requestId, step.digest, kept as Uint8Array, work.origin?.step);
      if (ctx.isErased) contents.requests?.onErased(requestKind, requestId);
      if (requestId !== undefined && !ctx.isErased) contents.onChanged();
      contents.commitTells(gate);
      // The application's background work may have captured the state, so later handlers get another copy.
      const isCaptured = ctx.hasStartedWork && namespaceOf(this.id) === 'entity';
      if (ctx.isErased || isCaptured || hasNewRefs) this.resetState();
      if (isCaptured && !ctx.isErased) ctx.leftState = [state, contents.state];
      return reply;
    };
    const failedReads = this.reads?.failures ?? 0;
    const finish = (answer: Answer): Answer => {
      assert(this.writer === gate, 'the finishing handler to have the working state');
      if (gate.hasFailed) this.resetState();
      if (gate.hasFailed && ctx.hasUsedItems) contents.suspectStore();
      this.writer = this.attempt = this.stateOwner.gate = undefined;
      return step.finish?.(answer, gate.hasFailed && this.isBlameless(gate, answer[1], failedReads)) ?? answer;
    };
    const prepare = () => (ctx.isErased ? contents.requests?.prepareErase() : undefined);
    const run = () => step.run(state, ctx);
    this.surroundings.invoker.invoke({ work, gate, kind, isMessage, run, prepare, commit, finish });
  }

  /** @param failedReads The number of reads that had failed when the handler started. */
  private isBlameless(gate: OutputGate, error: unknown, failedReads: number): boolean {
    const { failures = 0, stall = 0 } = this.reads ?? {};
    return failures > failedReads || (gate.isAbandoned ? stall >= this.type.timeout / 2 : isTroupeFailure(error));
  }

  /** Replaces the working state with a copy of the committed one. The refs in the old one keep their last handler. */
  private resetState(): void {
    this.isStateExposed = false;
    this.stateOwner = new StateOwner();
    this.state = this.decode(this.contents.state, this.stateOwner);
  }

  private become(phase: Phase): void {
    this.currentPhase = transition(this.phase, phase);
  }

  private get canWrite(): boolean {
    return this.writer === undefined && this.attempt?.waiting === undefined && !this.contents.isCongested;
  }

  /** Lets the deadlock detection see the asks that wait for the `activated` hook, and answers its probes. */
  private watchHook(): void {
    if (this.writer === undefined) return;
    for (const work of this.arrived.splice(this.blockedByHook)) {
      const command = work.kind === null ? (work.payload as Command | undefined) : undefined;
      if (command?.op === 'probe') this.command(work, command);
      else this.blockedByHook = this.arrived.push(work);
      if (work.origin?.chain !== undefined) this.surroundings.deadlocks.watch(this, work);
    }
  }

  private accept(work: Work): void {
    const { kind, payload } = work;
    if (work.isCancelled()) return;
    if (kind === null) return this.command(work, payload as Command | undefined);
    const handler = this.type.handlers.get(kind);
    if (handler?.mode === 'stream')
      this.read(work, kind, () => this.surroundings.streams.open(this, kind, handler, work));
    else if (handler?.mode === 'read')
      this.read(work, kind, (ctx) => this.onCopy(kind, handler)(undefined, ctx.own(payload), ctx));
    else if (this.queue === undefined && this.canWrite) this.execute(work);
    else {
      this.enqueue(work);
      if (work.origin?.chain !== undefined) this.surroundings.deadlocks.watch(this, work);
    }
  }

  private command(work: Work, command: Command | undefined): void {
    if (command === undefined) return (this.wakeUps ??= new WakeUps(this)).wake(work);
    if (command.op === 'probe') return this.surroundings.deadlocks.onProbe(this, work, command.path);
    if (command.op === 'migrate') return this.contents.saveVersion(work);
    const inbox = (this.contents.inbox ??= new Inbox(this));
    if (command.op === 'deliver' || command.op === 'send') inbox.receive(work, command);
    else inbox.manage(work, command);
  }

  private execute(work: Work): void {
    if (work.run !== undefined) return work.run(work);
    const { payload, requestId, origin } = work;
    const kind = work.kind as string;
    if (origin?.chain !== undefined) this.surroundings.deadlocks.unwatch(this, work);
    if (work.isCancelled()) return;
    const digest = requestId === undefined ? undefined : digestOf(payload);
    const reply =
      requestId === undefined
        ? undefined
        : (this.contents.replyTo(this.requestKind(kind, work, digest), requestId, digest, origin?.step) ??
          orderError(this.contents.requests, origin));
    if (reply === undefined)
      return this.write(work, {
        kind,
        digest,
        run: (state, ctx) => this.handlerOf(kind)(state, ctx.own(payload), ctx),
      });
    if (reply instanceof Error) return this.output(work, [Outcome.Error, reply]);
    if (reply.length > 0) return this.output(work, [Outcome.Value, this.decode(reply)]);
    const { type, key } = this;
    const message = `${nameOf(type.name, key)} has already applied the request ${JSON.stringify(requestId)}, but its reply was erased or too large to keep. Read the state instead.`;
    this.output(work, [
      Outcome.Error,
      entityError('TROUPE_ENTITY_REPLY_DISCARDED', message, { type: type.name, key, requestId }),
    ]);
  }

  /** Release 0.2 stored request ids without their scope. */
  private requestKind(kind: string, work: Work, digest: number | undefined): string {
    const { requestId, payload } = work;
    if (requestId === undefined) return kind;
    const scope = this.type.hooks.requestScope?.(this.state, payload);
    const isKnown = (as: string): boolean => this.contents.requests?.find(as, requestId) !== undefined;
    const isScoped = scope !== undefined && (isKnown(`${kind}\n${scope}`) || !isKnown(kind));
    return this.contents.requestKind(isScoped ? `${kind}\n${scope}` : kind, work, digest);
  }

  /** Wraps a read-only handler, so that it gets a copy of the state and a change to the copy is reported. */
  private onCopy(kind: string, { run }: Handler): Handler['run'] {
    return (_state, payload, ctx) => {
      const bytes = this.contents.state;
      const copy = this.decode(bytes, (ctx as CallContext).caller);
      (ctx as CallContext).makeReadOnly();
      const result = run(copy, payload, ctx);
      const check = (): void => {
        const error = this.reportChange(copy, bytes, 'a read-only handler', kind) && this.changeError(kind);
        if (error) throw error;
      };
      if (result instanceof Promise) return result.finally(check);
      check();
      return result;
    };
  }
}
