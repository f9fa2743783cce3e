/** Serves one node's shards: it activates and passivates their entities, and hands shards back to the coordinator. */

import { type Context, plainError } from '@troupe/actors';
import type { BareKernel, DeferredReply, Timer } from '@troupe/actors/host';
import { Activation, type Surroundings, type Work } from './activation.ts';
import type { EntityType, Handler } from './define-entity.ts';
import { EntityStreams } from './entity-streams.ts';
import { entityError, nameOf, uncertain } from './errors.ts';
import { currentGate } from './output-gate.ts';
import { shardOf } from './placement.ts';
import { type Answer, type Call, type HostMessage, type Lease, Outcome } from './protocol.ts';
import { Router } from './router.ts';
import { Saver } from './saver.ts';
import { KEY_LENGTH_MAX } from './store/entity-store.ts';
import { until } from './waiting.ts';

/** The most records in one load. */
const LOAD_MAX = 64;
/** The bounds on the interval at which idle entities are passivated, in milliseconds. */
const SWEEP = { min: 10, max: 10_000 } as const;

interface Shard {
  readonly epoch: number;
  isOpen: boolean;
  readonly activations: Set<Activation>;
}

export class ShardHost implements Surroundings {
  readonly kernel: BareKernel;
  readonly streams: EntityStreams;
  /** The context of this node's host actor, which owns the handles that entities attach. */
  context: Context | undefined = undefined;
  private types: ReadonlyMap<string, EntityType> = new Map();
  private activeMax = 0;
  private readonly shards = new Map<number, Shard>();
  /** By `type/key`, least recently used first. */
  private readonly active = new Map<string, Activation>();
  private readonly saver: Saver;
  /** The entities that have calls to start, or a record to load. */
  private readonly runnable = new Set<Activation>();
  private loading: Activation[] = [];
  private sweeper: Timer | undefined = undefined;
  /** The number of active entities at which to passivate next. */
  private trimAt = 0;

  constructor(kernel: BareKernel) {
    this.kernel = kernel;
    this.saver = new Saver(kernel, (lease, error) => this.lose(lease, error));
    this.streams = new EntityStreams(kernel, answer);
    kernel.outputGate = currentGate;
    const router = kernel.use(Router);
    const list = Array.isArray;
    kernel.control.register<HostMessage>({
      'entity-assign': { fields: [['leases', list]], handle: (_from, { leases }) => this.assign(leases) },
      'entity-release': {
        fields: [['leases', list]],
        handle: (_from, { leases, timeout }) => this.releaseSome(leases, timeout),
      },
      'entity-reroute': { fields: [], handle: () => router.reroute() },
      'entity-end-streams': { fields: [], handle: () => router.endStreams() },
    });
  }

  get activeCount(): number {
    return this.active.size;
  }

  configure(types: readonly EntityType[], activeMax: number): void {
    this.types = new Map(types.map((type) => [type.name, type]));
    this.activeMax = this.trimAt = activeMax;
    this.kernel.use(Router).readers ??= new Set();
  }

  /** Queues a call, which may come from another process. Its handler runs outside the turn of the receiving actor. */
  receive([epoch, name, key, kind, payload, requestId]: Call, reply: DeferredReply): void {
    const isValid =
      typeof key === 'string' && key.length <= KEY_LENGTH_MAX && (kind === null || typeof kind === 'string');
    const type =
      isValid && (requestId === undefined || typeof requestId === 'string') ? this.types.get(name) : undefined;
    if (type === undefined) {
      const message = `The entity type ${String(name).slice(0, 128)} was not passed to entity.start in the process that owns its shard.`;
      return answer(reply, [Outcome.Error, entityError('TROUPE_ENTITY_NOT_STARTED', message)]);
    }
    const number = shardOf(name, key);
    const shard = this.shards.get(number);
    if (shard?.epoch !== epoch || !shard.isOpen) return answer(reply, [Outcome.Moved]);
    const id = `${name}/${key}`;
    let activation = this.active.get(id);
    if (activation !== undefined) this.active.delete(id);
    else {
      activation = new Activation(this, type, key, number, epoch);
      shard.activations.add(activation);
      this.loading.push(activation);
    }
    this.active.set(id, activation);
    activation.usedAt = this.kernel.timers.now();
    activation.arrived.push({
      kind,
      payload,
      requestId,
      isCancelled: () => reply.settled,
      answer: (result) => answer(reply, result),
    });
    if (this.runnable.size === 0) this.kernel.host.turns.soon(() => this.kernel.current.as(undefined, this.run));
    this.runnable.add(activation);
  }

  onOutput(activation: Activation): void {
    this.saver.add(activation);
  }

  openStream(activation: Activation, handler: Handler, payload: unknown): number {
    return this.streams.open(activation, handler, payload);
  }

  /** Stops serving all shards. */
  async releaseAll(timeout: number): Promise<void> {
    const leases = [...this.shards].map(([number, { epoch }]): Lease => [number, epoch]);
    await until(this.kernel, timeout, () => leases.every((lease) => this.isQuiet(lease)));
    await this.release(leases, timeout);
  }

  /** Stops serving the shards that are quiet first, or all of them after `timeout`. Resolves with their leases. */
  private async releaseSome(leases: readonly Lease[], timeout: number): Promise<readonly Lease[]> {
    await until(this.kernel, timeout, () => leases.some((lease) => this.isQuiet(lease)));
    const quiet = leases.filter((lease) => this.isQuiet(lease));
    const released = quiet.length > 0 ? quiet : leases;
    await this.release(released, timeout);
    return released;
  }

  /** Whether no handler of a shard is awaiting. One that is may be waiting for another entity of the same shard. */
  private isQuiet(lease: Lease): boolean {
    return (
      this.held(lease)
        ?.activations.values()
        .every(({ awaiting }) => awaiting.length === 0) ?? true
    );
  }

  /** Closes shards, and waits up to `timeout` until their calls are answered. */
  private async release(leases: readonly Lease[], timeout: number): Promise<void> {
    const shards = leases.flatMap((lease) => this.held(lease) ?? []);
    for (const shard of shards) this.closeShard(shard);
    const isSettled = ({ activations }: Shard): boolean => activations.values().every((each) => each.isSettled);
    await until(this.kernel, timeout, () => shards.every(isSettled));
    for (const lease of leases) this.drop(lease, undefined);
  }

  private held([number, epoch]: Lease): Shard | undefined {
    const shard = this.shards.get(number);
    return shard?.epoch === epoch ? shard : undefined;
  }

  private assign(leases: readonly Lease[]): void {
    for (const [number, epoch] of leases) {
      this.drop([number, this.shards.get(number)?.epoch ?? 0], undefined);
      this.shards.set(number, { epoch, isOpen: true, activations: new Set() });
    }
  }

  private readonly run = (): void => {
    const runnable = [...this.runnable];
    const { loading } = this;
    this.runnable.clear();
    this.loading = [];
    for (const activation of loading) if (!activation.type.durable) this.activate(activation, undefined);
    const stored = loading.filter(({ type }) => type.durable);
    for (let at = 0; at < stored.length; at += LOAD_MAX) void this.load(stored.slice(at, at + LOAD_MAX));
    for (const activation of runnable) activation.run();
    this.trim();
    if (this.sweeper === undefined) this.sweepLater();
  };

  private async load(activations: readonly Activation[]): Promise<void> {
    const ids = activations.map(({ type, key }) => ({ type: type.name, key }));
    let records: readonly (Uint8Array | undefined)[];
    try {
      records = (await this.kernel.use(Router).coordinator.call(0, { op: 'entity-load', ids })) as typeof records;
    } catch (error) {
      for (const activation of activations) this.fail(activation, error);
      return;
    }
    for (const [index, record] of records.entries()) this.activate(activations[index] as Activation, record);
    if (records.length < activations.length) await this.load(activations.slice(records.length));
  }

  private activate(activation: Activation, record: Uint8Array | undefined): void {
    if (activation.isClosed) return;
    try {
      activation.load(record);
    } catch (err) {
      this.kernel.host.log.error(
        { entity: activation.type.name, key: activation.key, err },
        'an entity could not be activated',
      );
      return this.fail(activation, err);
    }
    activation.run();
  }

  /** Rejects the calls of an entity that could not be loaded. The next call tries again. */
  private fail(activation: Activation, error: unknown): void {
    for (const work of activation.takeUnstarted()) work.answer([Outcome.Error, error]);
    this.remove(activation);
  }

  private remove(activation: Activation): void {
    const id = `${activation.type.name}/${activation.key}`;
    activation.isClosed = true;
    if (this.active.get(id) === activation) this.active.delete(id);
    this.shards.get(activation.shard)?.activations.delete(activation);
  }

  private passivateIfIdle(activation: Activation): void {
    if (activation.isIdle) this.remove(activation);
  }

  /** Passivates the least recently used entities beyond the limit, a tenth at a time. Busy entities stay. */
  private trim(): void {
    if (this.active.size <= this.trimAt) return;
    const step = Math.floor(this.activeMax / 10);
    for (const activation of this.active.values()) {
      if (this.active.size <= this.activeMax - step) break;
      this.passivateIfIdle(activation);
    }
    this.trimAt = Math.max(this.activeMax, this.active.size + step);
  }

  private sweepLater(): void {
    const { timers } = this.kernel;
    const idle = Math.min(...this.types.values().map((type) => type.idle));
    this.sweeper = timers.after(Math.min(Math.max(idle / 4, SWEEP.min), SWEEP.max), () => {
      const now = timers.now();
      this.streams.sweep(now);
      for (const activation of this.active.values()) {
        if (now - activation.usedAt < idle) break;
        if (now - activation.usedAt >= activation.type.idle) this.passivateIfIdle(activation);
      }
      this.trimAt = this.activeMax;
      this.trim();
      this.sweeper = undefined;
      if (this.active.size > 0) this.sweepLater();
    });
  }

  /** Starts no further handler in a shard, and bounces the calls that have not started. */
  private closeShard(shard: Shard): void {
    shard.isOpen = false;
    this.streams.closeAll((activation) => shard.activations.has(activation));
    for (const activation of shard.activations) {
      activation.isClosed = true;
      for (const work of activation.takeUnstarted()) work.answer([Outcome.Moved]);
    }
  }

  private lose(lease: Lease, error: unknown): void {
    if (this.drop(lease, error))
      this.kernel
        .use(Router)
        .coordinator.call(0, { op: 'entity-lost', leases: [lease] })
        .catch(() => {});
  }

  /** Forgets a shard immediately, and rejects the calls that have started. @returns whether this node had the lease */
  private drop(lease: Lease, error: unknown): boolean {
    const shard = this.held(lease);
    if (shard === undefined) return false;
    this.closeShard(shard);
    for (const activation of shard.activations) {
      const started = [...this.saver.abandon(activation).map(({ work }) => work), ...activation.awaiting.splice(0)];
      for (const work of started)
        work.answer([Outcome.Error, error === undefined ? outcomeUnknown(activation, work) : uncertain(error)]);
      this.remove(activation);
    }
    return this.shards.delete(lease[0]);
  }
}

function outcomeUnknown({ type, key }: Activation, { kind }: Work): Error {
  const message = `The outcome of '${kind}' on ${nameOf(type.name, key)} is unknown, because the entity lost its shard during the call. Read the state, or repeat the call with a requestId.`;
  return entityError('TROUPE_ENTITY_OUTCOME_UNKNOWN', message, { type: type.name, key });
}

/** Replies to a call. If the value or error cannot be sent, replies with a plain error instead. */
function answer(reply: DeferredReply, result: Answer): void {
  try {
    reply.reply(result);
  } catch (refused) {
    reply.reply([Outcome.Error, plainError(result[0] === Outcome.Error ? result[1] : refused)]);
  }
}
