/** The `crashStop` operator, which enforces the crash-stop failure model. */
import { assertSynchronous } from './assert.ts';
import type { Core } from './core.ts';
import type { Effects } from './effects.ts';
import type { Event } from './event.ts';
import { needsCopies, needsNoCopies } from './hand-over.ts';
import type { AnyShape, CoreShape } from './shape.ts';

/** The reason with which a restarted node ignores its events. A host can watch for it, and report the node. */
export const CRASH_STOPPED = 'an event at a node that has crashed before';

/** The shape of the core that `crashStop` returns. */
export type CrashStop<S extends CoreShape> = Omit<S, 'State' | 'Layers'> & {
  State: { readonly core: S['State']; crashed: boolean };
};

/**
 * Makes a core designed for the crash-stop model safe on a host that restarts nodes.
 *
 * That model assumes that a crashed node never returns. A restarted node has its old id but has forgotten its votes,
 * its deliveries and the numbers it assigned. With this operator, a restarted incarnation sends nothing, and ignores
 * and counts every event. Its peers see a node that has crashed.
 *
 * A core that persists its promises, such as Raft, does not need this operator.
 */
export function crashStop<S extends CoreShape>(core: Core<S>): Core<CrashStop<S>> {
  return new CrashStopCore(core as unknown as Core<AnyShape>) as unknown as Core<CrashStop<S>>;
}

type CrashStopState = CrashStop<CoreShape>['State'];

class CrashStopCore implements Core<AnyShape> {
  readonly name: string;
  readonly fold?: (durable: unknown, record: unknown) => unknown;
  readonly #core: Core<AnyShape>;

  constructor(core: Core<AnyShape>) {
    this.name = core.name;
    this.#core = core;
    if (!needsCopies(core)) needsNoCopies(this);
    if (core.fold !== undefined) this.fold = (durable, record) => core.fold?.(durable, record);
  }

  init(options: unknown, durable: unknown): CrashStopState {
    return { core: this.#core.init(options, durable), crashed: false };
  }

  step(state: CrashStopState, event: Event<AnyShape>, out: Effects<AnyShape>): void {
    if (event.kind === 'start') state.crashed = event.restarted;
    if (state.crashed) out.ignore(CRASH_STOPPED);
    else assertSynchronous(this.#core.step(state.core, event, out), this.#core.name);
  }
}
