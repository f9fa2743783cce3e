/** Adds up how long tasks wait and run. Each result comes with both times, so a task costs a few additions here. */

import type { Milliseconds } from '@troupe/actors';
import type { Monitor, Series } from '@troupe/actors/host';
import type { Task } from './task-queue.ts';

export class PoolStatistics {
  /** The number of tasks that have started and ended. */
  ended = 0;
  waitTime: Milliseconds = 0;
  runTime: Milliseconds = 0;
  /** The registry of the main node's metrics. */
  monitor: Monitor | undefined = undefined;
  /** By the id of the function. */
  private readonly histograms: (Record<'wait' | 'run', Series> | undefined)[] = [];

  record({ functionId, call }: Task, waited: Milliseconds, ran: Milliseconds): void {
    this.ended++;
    this.waitTime += Math.max(0, waited);
    this.runTime += ran;
    if (this.monitor === undefined) return;
    const { wait, run } = (this.histograms[functionId] ??= {
      wait: this.monitor.series.acquire('troupe.task.wait.duration', { task: call.name }),
      run: this.monitor.series.acquire('troupe.task.run.duration', { task: call.name }),
    });
    wait.observe(waited);
    run.observe(ran);
  }
}
