/**
 * What is done at the close of a dispatcher's turn, when those that are queued in it have been served: a disk is set to work. What
 * they sent is published first: the disk of another node is a wake-up further away, and its answer one more.
 */
import type { Cell } from './cell.ts';
import type { Milliseconds } from './host.ts';
import type { Kernel } from './kernel.ts';

export class TurnClose {
  private readonly kernel: Kernel;
  private tasks: (() => void)[] = [];

  constructor(kernel: Kernel) {
    this.kernel = kernel;
  }

  get isEmpty(): boolean {
    return this.tasks.length === 0;
  }

  /** Outside of a turn it runs in a microtask. What the task throws, its actor fails with. */
  add(cell: Cell, task: () => void): void {
    const run = (): void => {
      try {
        task();
      } catch (error) {
        this.kernel.lifecycle.broken(cell, error);
      }
    };
    if (this.kernel.dispatcher.isServing) this.tasks.push(run);
    else void Promise.resolve().then(run);
  }

  /** @returns how long it took */
  run(): Milliseconds {
    const { tasks, kernel } = this;
    const { clock, transport } = kernel.host;
    transport.flush();
    const began = clock.now();
    this.tasks = [];
    for (const task of tasks) task();
    return clock.now() - began;
  }
}
