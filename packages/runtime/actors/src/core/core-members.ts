/**
 * Tracks the group members that one `defineCore` definition runs in this thread, and records and restores them for
 * snapshots.
 */

import { type Core, isTroupeError, type Ticks } from '@troupe/protocol';
import type { Context } from '../api/context.ts';
import type { Cell } from '../cell/cell.ts';
import type { ColdFields } from '../cell/cold-fields.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { CoreRecord, CoreRunner } from '../snapshot/core-record.ts';
import { CoreMember, type Surviving } from './core-member.ts';
import { isRevived } from './core-process.ts';
import type { IncarnationStep } from './core-step.ts';
import { type MemoryStorage, memoryStorage } from './core-storage.ts';
import type { CoreActorState, CoreSettings, CoreStart, GroupShape } from './define-core.ts';
import type { PeerLinks } from './peer-links.ts';
import { keysMissing, SUPPLY_KEYS } from './supplied-keys.ts';

/** Returns the links of a group member, if it is running its core. */
export function peerLinksOf({ type, state }: Cell): PeerLinks | undefined {
  return type.core instanceof CoreMembers ? type.core.of(state as never)?.process?.links : undefined;
}

export class CoreMembers<S extends GroupShape> implements CoreRunner {
  private readonly core: Core<S>;
  private readonly settings: CoreSettings<S>;
  /** The member for each incarnation's state. */
  private readonly members = new WeakMap<CoreActorState<S>, CoreMember<S>>();
  /** Keyed by `ColdFields`, which is released when the actor stops. The cell itself may be kept alive by a ref. */
  private readonly surviving = new WeakMap<ColdFields, Surviving<S>>();
  /** The records of restored members in memory that wait for their private keys. */
  private readonly waiting = new WeakMap<ColdFields, CoreRecord<S>>();

  constructor(core: Core<S>, settings: CoreSettings<S>) {
    this.core = core;
    this.settings = settings;
  }

  of(state: CoreActorState<S>): CoreMember<S> | undefined {
    return this.members.get(state);
  }

  checkOptions(options: unknown): void {
    try {
      this.core.init(options as S['Options'], undefined);
    } catch (error) {
      // Any other error recurs when the member starts, and its supervisor handles it.
      if (isTroupeError(error, 'TROUPE_CORE_OPTIONS')) throw error;
    }
  }

  started(state: CoreActorState<S>, ctx: Context): Promise<void> {
    const cold = ctx.cell.ensureCold();
    const { subscriber } = state.start;
    const known = this.surviving.get(cold);
    const wasHere = isRevived(ctx, known !== undefined);
    const own: Surviving<S> = known ?? {
      memory: this.memoryOn(ctx.cell.kernel),
      subscribers: new Set(subscriber === undefined ? [] : [subscriber]),
      lives: 0,
      nextRequest: firstRequest(ctx.cell.kernel),
      ahead: 0 as Ticks,
      records: 'memory',
      isLost: false,
    };
    this.surviving.set(cold, own);
    const member = this.join(state, ctx, own);
    if (state.start.lacksPrivateKeys !== true) return member.start(known === undefined, wasHere);
    member.refusal = keysMissing(state.start.group);
    return Promise.resolve();
  }

  withKeys(state: unknown, options: unknown): unknown {
    return state && this.settings.withKeys?.(state, options as S['Options']);
  }

  /** Resumes a restored member if the request has its private keys. @returns false for any other request */
  takeKeys(cell: Cell, request: unknown): boolean {
    const { kind, options } = (request ?? {}) as { readonly kind?: unknown; readonly options: CoreStart<S>['options'] };
    if (kind !== SUPPLY_KEYS) return false;
    const record = this.waiting.get(cell.ensureCold());
    if (record === undefined) return true;
    this.waiting.delete(cell.ensureCold());
    const state = cell.state as CoreActorState<S>;
    const { lacksPrivateKeys: _lacks, ...start } = state.start;
    cell.argument = state.start = { ...start, options };
    state.core = this.withKeys(state.core, options) as S['State'];
    const subscribers = [...(this.surviving.get(cell.ensureCold())?.subscribers ?? [])];
    this.restored(cell, { ...record, subscribers })();
    return true;
  }

  run(state: unknown, step: unknown): void {
    this.members.get(state as CoreActorState<S>)?.step(step as IncarnationStep<S>);
  }

  whyStuck(cell: Cell): ReturnType<CoreRunner['whyStuck']> {
    if ((this.surviving.get(cell.ensureCold())?.records ?? 'memory') !== 'memory') return 'it has a storage of its own';
    const { machine } = this.settings;
    return machine === undefined || (machine.snapshot && machine.restore) ? undefined : 'its machine has no snapshot';
  }

  record(cell: Cell): CoreRecord<S> | undefined {
    const { kernel, state } = cell;
    const own = this.surviving.get(cell.ensureCold());
    if (own === undefined) return undefined;
    const waiting = this.waiting.get(cell.ensureCold());
    if (waiting !== undefined) return waiting;
    const { memory, subscribers, lives, ahead, records, isLost } = own;
    const isInMemory = records === 'memory';
    const member = this.members.get(state as CoreActorState<S>);
    return {
      isInMemory,
      // A custom storage with the lifetime `thread` will be empty in the restored system.
      isLost: isLost || (records === 'thread' && this.core.fold !== undefined),
      durable: memory.durable,
      subscribers: [...subscribers],
      lives,
      now: (this.ticksOf(kernel.host.clock.now()) + ahead) as Ticks,
      refusal: member?.refusal,
      process: isInMemory ? member?.process?.record() : undefined,
    };
  }

  restored(cell: Cell, record: CoreRecord<S>): () => void {
    const { isInMemory, isLost, durable, subscribers, lives, now, refusal, process: running } = record;
    const memory = this.memoryOn(cell.kernel, durable);
    const records = isInMemory ? 'memory' : 'disk';
    const own: Surviving<S> = {
      memory,
      subscribers: new Set(subscribers),
      lives,
      nextRequest: running?.nextRequest ?? firstRequest(cell.kernel),
      ahead: 0 as Ticks,
      records,
      isLost,
    };
    this.surviving.set(cell.ensureCold(), own);
    // The member restarts from its disk with the real clock, because the disk may be ahead of the snapshot.
    if (!isInMemory) return () => {};
    const state = cell.state as CoreActorState<S>;
    const join = (): CoreMember<S> => this.join(state, cell.kernel.lifecycle.contextOf(cell) as Context, own);
    if (state.start.lacksPrivateKeys) {
      this.waiting.set(cell.ensureCold(), record);
      join().refusal = keysMissing(state.start.group);
      return () => {};
    }
    let proceed: (() => void) | undefined;
    if (refusal !== undefined || running !== undefined) {
      const member = join();
      member.refusal = refusal;
      proceed = running && member.resumeFrom(running);
    }
    return () => {
      // The core's time stands still until all actors are restored.
      own.ahead = (now - this.ticksOf(cell.kernel.host.clock.now())) as Ticks;
      proceed?.();
    };
  }

  private join(state: CoreActorState<S>, ctx: Context, own: Surviving<S>): CoreMember<S> {
    const member = new CoreMember<S>(this.core, this.settings, state, ctx, own);
    this.members.set(state, member);
    return member;
  }

  private memoryOn(kernel: Kernel, durable?: S['Durable']): MemoryStorage<S> {
    return memoryStorage(this.core, durable, (value) => kernel.copy(value, 'durable'));
  }

  private ticksOf(now: Milliseconds): Ticks {
    return Math.floor(now / this.settings.tickMilliseconds) as Ticks;
  }
}

/**
 * Returns a member's first request id: the wall-clock time in microseconds. A peer may still answer a request from
 * before the node restarted, or from the process that took a restored snapshot, so ids must not repeat.
 */
function firstRequest({ host }: Kernel): number {
  return Math.floor(host.clock.wall() * 1_000);
}
