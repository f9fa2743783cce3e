/** The parts of an active entity that are not stored: its streams, background work and resources. */

import { actorError, optionInvalid, type Resource } from '@troupe/actors';
import { checkResource, ResourceSet, Shutdown } from '@troupe/actors/host';
import { isTroupeError } from '@troupe/protocol';
import { compareSequences, type Sequence } from '../data/record.ts';
import type { PassivationReason } from '../definition/define-entity.ts';
import { OutputGate } from '../delivery/output-gate.ts';
import { moved, nameOf } from '../errors.ts';
import type { Origin } from '../routing/protocol.ts';
import type { Activation } from './activation.ts';
import { CallContext } from './call-context.ts';
import { reportChange } from './working-state.ts';

/** The most pieces of background work of one entity, including those that were cancelled and have not finished. */
const TASKS_MAX = 1_000;

/** An open stream. */
export interface StreamListener {
  onSaved(): void;
  onEvent(event: unknown): void;
}

export class LiveParts {
  readonly streams = new Set<StreamListener>();
  /** The reads that start streams. They run before any later call, whose events a stream would otherwise miss. */
  readonly firstReads: (() => void)[] = [];
  /** The background work that has not been cancelled, by name. */
  readonly tasks = new Map<string, OutputGate>();
  private readonly activation: Activation;
  private readonly unfinished = new Set<OutputGate>();
  /** The background work that outlives the activation. The resources close after it. */
  private readonly detached = new Set<OutputGate>();
  /** The last erase, and the background work that asked for it. */
  private erase: { readonly at: Sequence; readonly by: Sequence | undefined } | undefined = undefined;
  private resources: ResourceSet | undefined = undefined;

  constructor(activation: Activation) {
    this.activation = activation;
  }

  get isBusy(): boolean {
    return this.streams.size > 0 || this.unfinished.size > 0;
  }

  get hasResources(): boolean {
    return this.resources !== undefined;
  }

  /** Registers background work when its handler commits, and returns the function that starts it after the save. */
  addTask(name: string, work: (ctx: CallContext) => unknown, starter: CallContext): () => void {
    const { activation } = this;
    const gate = new OutputGate(activation, false);
    if (activation.namespace === 'entity') gate.task = this.now();
    gate.checkState = () => starter.checkLeftState?.();
    const context = activation.kernel.current.interceptor && starter.messageContext;
    this.cancelTask(name);
    this.tasks.set(name, gate);
    this.unfinished.add(gate);
    const run = async (): Promise<void> => {
      try {
        if (!gate.isAborted && !activation.isClosed) await work(new CallContext(gate, 'background'));
        gate.checkState?.();
      } catch (err) {
        if (!gate.isAborted || isTroupeError(err, 'TROUPE_ENTITY_READ_ONLY'))
          activation.log.error({ name, err }, 'background work of an entity failed');
      }
      gate.end();
      if (this.tasks.get(name) === gate) this.tasks.delete(name);
      this.unfinished.delete(gate);
      this.onEnded(gate);
    };
    const { current } = activation.kernel;
    const traced = (): unknown => (context && current.interceptor ? current.interceptor.resume(context, run) : run());
    return () => void current.as(undefined, () => gate.run(traced));
  }

  /** @param origin That of the erasing call. Work that erases its own entity may start it again. */
  onErased(origin: Origin | undefined): void {
    this.erase = { at: this.now(), by: this.erasedError(origin) === undefined ? origin?.task : undefined };
  }

  /** Returns an error if a call comes from background work that began before an erase, and could bring the data back. */
  erasedError(origin: Origin | undefined): Error | undefined {
    const [task, erase] = [origin?.task, this.erase];
    if (task === undefined || erase === undefined || compareSequences(task, erase.at) > 0) return undefined;
    if (erase.by !== undefined && compareSequences(task, erase.by) === 0) return undefined;
    const { type, key } = this.activation;
    const message = `This background work cannot change ${nameOf(type.name, key)}, which was erased after the work began.`;
    return actorError('TROUPE_REVOKED', message, { type: type.name, key });
  }

  private now(): Sequence {
    return [this.activation.epoch, this.activation.surroundings.nextSerial()];
  }

  /** @throws TROUPE_OPTION_INVALID */
  mustHaveRoomForTasks(count: number): void {
    if (this.unfinished.size + count > TASKS_MAX)
      throw optionInvalid(
        'the background work of an entity',
        `at most ${TASKS_MAX} pieces`,
        this.unfinished.size + count,
      );
  }

  cancelTask(name: string): void {
    const gate = this.tasks.get(name);
    this.tasks.delete(name);
    gate?.abort(undefined);
  }

  abandonTask(name: string, reason: unknown): void {
    const gate = this.tasks.get(name);
    if (gate === undefined) return;
    this.tasks.delete(name);
    this.unfinished.delete(gate);
    gate.abandon(reason);
  }

  /** Lets background work continue after the entity has left. Returns the function that abandons it. */
  detachTask(name: string): (reason?: unknown) => void {
    const gate = this.tasks.get(name) as OutputGate;
    this.tasks.delete(name);
    this.unfinished.delete(gate);
    this.detached.add(gate);
    return (reason = moved(this.activation)) => {
      gate.abandon(reason);
      this.onEnded(gate);
    };
  }

  /** Abandons all background work. */
  abort(): void {
    this.tasks.clear();
    for (const gate of this.unfinished) gate.abandon(moved(this.activation));
  }

  resource<R>(resource: Resource<R>, key: string): R {
    const { kernel, log } = this.activation;
    checkResource(resource, key);
    // The callbacks of a client must not belong to the handler that happened to open it.
    const open = (): R => kernel.current.as(undefined, () => resource.open(key));
    if (resource.scope === 'node') return kernel.use(Shutdown).resources.get(resource, key, open);
    this.resources ??= new ResourceSet((name, err) => log.error({ resource: name, err }, 'a resource failed to close'));
    return this.resources.get(resource, key, open);
  }

  private onEnded(gate: OutputGate): void {
    if (this.detached.delete(gate) && this.detached.size === 0 && this.activation.phase === 'removed')
      void this.closeResources();
  }

  private async closeResources(): Promise<void> {
    await (this.resources ??= new ResourceSet(() => {})).close();
  }

  /** Runs the `passivated` hook, and closes the resources after it or when `limit` resolves. Never rejects. */
  async retire(
    reason: PassivationReason,
    wasActive: boolean,
    limit: (hook: Promise<void>) => Promise<void>,
  ): Promise<void> {
    const { activation } = this;
    const { passivated } = activation.type.hooks;
    if (passivated !== undefined && wasActive) {
      const gate = new OutputGate(activation, false);
      // Another activation may already be running.
      if (reason === 'lost') gate.revoke();
      const bytes = activation.contents.savedState;
      const run = async (): Promise<void> => {
        const state = activation.decode(bytes, gate);
        await passivated(state, reason, new CallContext(gate, 'background'));
        reportChange(activation, state, bytes, 'the passivated hook');
      };
      await limit(
        gate
          .run(run)
          .catch((err: unknown) => activation.log.error({ err }, 'the passivated hook failed'))
          .then(() => gate.end()),
      );
      gate.abandon(undefined);
    }
    if (this.detached.size === 0) await limit(this.closeResources());
  }

  startStreams(): void {
    if (this.firstReads.length > 0) for (const read of this.firstReads.splice(0)) read();
  }
}
