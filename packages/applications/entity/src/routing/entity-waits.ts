/** Records which entities the actors and handlers of one node wait for, so that a paused entity's probe can follow. */

import type { BareKernel, Cell } from '@troupe/actors/host';
import { SetsByKey } from '@troupe/actors/internal';
import type { EntityId } from '../store/entity-store.ts';
import type { Probe } from './protocol.ts';
import { routerFor } from './router.ts';

const PROBE_TIMEOUT = 1_000;

interface Target extends EntityId {
  /** The handler of an ask, null for a send, or undefined for `room()`. */
  readonly kind?: string | null;
}

interface Wait {
  readonly target: Target;
  /** The actor that waits, and the call of its handler. */
  readonly ctx: ReturnType<BareKernel['current']['context']>;
  readonly run: unknown;
}

/** The output gate of an entity's handler. */
interface Gate {
  readonly isHolding: boolean;
}

export class EntityWaits {
  private readonly kernel: BareKernel;
  private readonly waits = new SetsByKey<Cell | Gate, Wait>();

  constructor(kernel: BareKernel) {
    this.kernel = kernel;
    kernel.probes.onTraced = (cell, path) => this.follow(cell, path);
  }

  /** Records that the running handler waits for `result`, and returns it. */
  track<T>(gate: Gate | undefined, target: Target, result: Promise<T>): Promise<T> {
    const { current } = this.kernel;
    const waiter = gate?.isHolding ? gate : current.cell();
    if (waiter === undefined) return result;
    const ctx = waiter === gate ? undefined : current.context();
    const wait = { target, ctx, run: ctx?.run };
    const end = (): void => void this.waits.delete(waiter, wait);
    this.waits.add(waiter, wait);
    result.then(end, end);
    return result;
  }

  /** Passes a probe on to the entities that an actor or a handler waits for. */
  follow(waiter: Cell | Gate, path: readonly string[]): void {
    const targets = new Map<string, Target>();
    for (const { target, ctx, run } of this.waits.of(waiter)) {
      // An earlier handler made the call, and did not await it.
      if (ctx?.suspended?.isCarried === true && run !== ctx.run) continue;
      targets.set(`${target.kind} ${target.type}/${target.key}`, target);
    }
    for (const { type, key, kind } of targets.values()) {
      const awaited = kind === undefined ? 'room' : kind === null ? 'send' : { kind };
      const payload: Probe = { op: 'probe', path, awaited };
      routerFor(this.kernel, type)
        .call({ type, key, kind: null, payload, timeout: PROBE_TIMEOUT })
        .catch(() => {});
    }
  }
}
