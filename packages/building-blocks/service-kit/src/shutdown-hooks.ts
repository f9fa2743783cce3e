import type { KernelListener } from '@troupe/actors/host';

/** `draining`: the system begins to wait for its services. `stopping`: the system stops its actors. */
export type ShutdownPhase = 'draining' | 'stopping';

/** The functions that the services of a system run before each phase of its shutdown. */
export class ShutdownHooks implements KernelListener {
  readonly hooks = new Set<(phase: ShutdownPhase) => Promise<unknown>>();
  /** These run before the node with this index is removed. The index 0 means that the system stops. */
  readonly nodeHooks = new Set<(node: number) => Promise<unknown>>();

  async beforeShutdown(phase: ShutdownPhase): Promise<void> {
    await Promise.allSettled([...this.hooks].map((hook) => hook(phase)));
  }

  async beforeStop(node: number): Promise<void> {
    await Promise.allSettled([...this.nodeHooks].map((hook) => hook(node)));
  }
}
