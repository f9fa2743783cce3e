/** The members of one definition on their nodes, as kernels see them: which runs for which actor, and what a snapshot has of it. */

import { type Core, isTroupeError, type Ticks } from '@troupe/protocol';
import type { Cell } from '../cell.ts';
import type { CellMore } from '../cell-more.ts';
import type { Context } from '../context.ts';
import type { Milliseconds } from '../host.ts';
import type { Kernel } from '../kernel.ts';
import { CoreMember, type Surviving } from './core-member.ts';
import { isRevived } from './core-process.ts';
import type { CoreRecord, CoreRunner, StepOfLife } from './core-record.ts';
import { type MemoryStorage, memoryStorage } from './core-storage.ts';
import type { CoreActorState, CoreSettings, GroupShape } from './define-core.ts';

export class CoreMembers<S extends GroupShape> implements CoreRunner {
  private readonly core: Core<S>;
  private readonly settings: CoreSettings<S>;
  /** Of the incarnation that has this state. */
  private readonly members = new WeakMap<CoreActorState<S>, CoreMember<S>>();
  /** Of an actor until it stops for good: a ref to it may be kept for longer. */
  private readonly surviving = new WeakMap<CellMore, Surviving<S>>();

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
      // Anything else is a failure of the member, and for its supervisor.
      if (isTroupeError(error, 'TROUPE_CORE_OPTIONS')) throw error;
    }
  }

  started(state: CoreActorState<S>, ctx: Context): Promise<void> {
    const { extra } = ctx.cell;
    const { subscriber } = state.start;
    const known = this.surviving.get(extra);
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
    this.surviving.set(extra, own);
    return this.join(state, ctx, own).start(known === undefined, wasHere);
  }

  run(state: unknown, step: unknown): void {
    this.members.get(state as CoreActorState<S>)?.step(step as StepOfLife<S>);
  }

  whyStuck({ extra }: Cell): ReturnType<CoreRunner['whyStuck']> {
    if ((this.surviving.get(extra)?.records ?? 'memory') !== 'memory') return 'it has a storage of its own';
    const { machine } = this.settings;
    return machine === undefined || (machine.snapshot && machine.restore) ? undefined : 'its machine has no snapshot';
  }

  record({ extra, kernel, state }: Cell): CoreRecord<S> | undefined {
    const own = this.surviving.get(extra);
    if (own === undefined) return undefined;
    const { memory, subscribers, lives, ahead, records, isLost } = own;
    const isInMemory = records === 'memory';
    const member = this.members.get(state as CoreActorState<S>);
    return {
      isInMemory,
      // Of a storage of its own that ends with the thread nothing is left where it goes on.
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
    this.surviving.set(cell.extra, own);
    // It begins again from there, by the clock's time: what is on a disk may have gone further.
    if (!isInMemory) return () => {};
    let goOn: (() => void) | undefined;
    if (refusal !== undefined || running !== undefined) {
      const member = this.join(cell.state as CoreActorState<S>, cell.kernel.lifecycle.contextOf(cell), own);
      member.refusal = refusal;
      goOn = running && member.goOnFrom(running);
    }
    return () => {
      // It has stood still until all are there.
      own.ahead = (now - this.ticksOf(cell.kernel.host.clock.now())) as Ticks;
      goOn?.();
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
 * Where a member begins to number its requests. 1. It is asked something, and tells another the request's number; 2. its node
 * ends; 3. it comes back, and is asked something else; 4. the other answers the first. Hence: the wall clock's time in microseconds,
 * which the numbers of no earlier life have come to, nor those of another process whose states it goes on from.
 */
function firstRequest({ host }: Kernel): number {
  return Math.floor(host.clock.wall() * 1_000);
}
