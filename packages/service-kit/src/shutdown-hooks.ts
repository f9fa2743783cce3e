import type { KernelListener } from '@troupe/actors/host';

/** `draining`: a drain begins to wait for queued messages. `stopping`: the system stops its actors. */
export type ShutdownPhase = 'draining' | 'stopping';

/** The functions that the services of a system run before each phase of its shutdown. */
export class ShutdownHooks implements KernelListener {
  readonly hooks = new Set<(phase: ShutdownPhase) => Promise<unknown>>();

  async beforeShutdown(phase: ShutdownPhase): Promise<void> {
    await Promise.allSettled([...this.hooks].map((hook) => hook(phase)));
  }
}
