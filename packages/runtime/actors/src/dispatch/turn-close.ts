/**
 * Tasks that run at the end of a dispatcher turn, after all queued actors have run, such as starting a disk write.
 *
 * Outbound messages are flushed first. A write on another node takes two more wake-ups than a local one (request and
 * reply), so it should start earlier.
 */
import type { Cell } from '../cell/cell.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';

export class TurnClose {
  private readonly kernel: Kernel;
  private tasks: (() => void)[] = [];

  constructor(kernel: Kernel) {
    this.kernel = kernel;
  }

  get isEmpty(): boolean {
    return this.tasks.length === 0;
  }

  /** Adds a task. Outside a turn, it runs in a microtask. If the task throws, the actor fails. */
  add(cell: Cell, task: () => void): void {
    const run = (): void => {
      try {
        task();
      } catch (error) {
        this.kernel.lifecycle.broken(cell, error);
      }
    };
    if (this.kernel.dispatcher.isServing) this.tasks.push(run);
    else void Promise.resolve().then(() => this.kernel.host.scope.outside(run));
  }

  /** Runs the tasks. @returns the elapsed time */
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
