/** The options of the compute pool, and their validation. */

import type { ResourceLimits } from 'node:worker_threads';
import { type Milliseconds, mustHaveOnly, optionInvalid } from '@troupe/actors';
import { timeLimit } from '@troupe/actors/host';
import { checkedLimits } from '../runtime/resource-limits.ts';

/** Options for the pool of threads that runs compute tasks. */
export interface ComputePoolOptions {
  /**
   * The maximum number of threads.
   *
   * @default the number of CPU cores, or `threadsMin` if that is more
   */
  readonly threads?: number;
  /**
   * The number of threads that start with the system and stay while they are idle. Once a task has run, every idle
   * thread imports its module, and so does each thread that replaces another.
   *
   * @default one thread, which starts with the first task
   */
  readonly threadsMin?: number;
  /**
   * The maximum number of tasks waiting for a thread. Further tasks fail with `TROUPE_COMPUTE_FULL`.
   *
   * @default 4_096, or as many as fit in 256 MiB if that is more
   */
  readonly queueMax?: number;
  /**
   * The resource limits of each thread. A task whose thread runs out of heap fails with `TROUPE_COMPUTE_LOST`, and the
   * thread is replaced. As on a node, one large allocation can still abort the whole process.
   */
  readonly resourceLimits?: ResourceLimits;
  /**
   * How long a task may run, in milliseconds. It then fails with `TROUPE_COMPUTE_LOST`, and its thread is terminated.
   * The time includes the task's `await`s, but not its wait for a thread or the import of its module. A call can
   * override it.
   *
   * @default false, which sets no limit
   */
  readonly hangTimeout?: number | false;
}

/** The validated options. An option that has no fixed default is undefined unless it was given. */
export interface PoolSettings {
  readonly threads: number;
  readonly threadsMin: number | undefined;
  readonly queueMax: number;
  readonly hasQueueMax: boolean;
  readonly resourceLimits: ResourceLimits | undefined;
  /** Infinity if there is no limit. */
  readonly hangTimeout: Milliseconds;
}

const QUEUE_MAX_DEFAULT = 4_096;

/** @throws TROUPE_OPTION_INVALID */
export function poolSettings(options: ComputePoolOptions, cores: number): PoolSettings {
  mustHaveOnly('compute', options, ['threads', 'queueMax', 'threadsMin', 'resourceLimits', 'hangTimeout']);
  const { threadsMin, resourceLimits, hangTimeout = false } = options;
  if (threadsMin !== undefined) positive('compute.threadsMin', threadsMin);
  const threads = positive('compute.threads', options.threads ?? Math.max(cores, threadsMin ?? 1));
  if (threadsMin !== undefined && threadsMin > threads)
    throw optionInvalid('compute.threadsMin', `at most compute.threads (${threads})`, threadsMin);
  return {
    threads,
    threadsMin,
    queueMax: positive('compute.queueMax', options.queueMax ?? QUEUE_MAX_DEFAULT),
    hasQueueMax: options.queueMax !== undefined,
    resourceLimits: resourceLimits === undefined ? undefined : checkedLimits('compute.resourceLimits', resourceLimits),
    hangTimeout: timeLimit('compute.hangTimeout', hangTimeout),
  };
}

function positive(option: string, value: number): number {
  if (Number.isInteger(value) && value > 0) return value;
  throw optionInvalid(option, 'a positive integer', value);
}
