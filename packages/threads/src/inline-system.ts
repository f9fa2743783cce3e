/** A system without threads: one node, in the calling thread. */

import { availableParallelism } from 'node:os';
import {
  type CausalityOptions,
  Kernel,
  type KernelOptions,
  killNone,
  type Logger,
  nowhere,
  System,
  SystemCausality,
  type SystemHost,
  type SystemOptions,
} from '@troupe/actors';
import { type ComputePoolOptions, PiscinaPool } from './compute-pool.ts';
import { nodeHost } from './node-host.ts';

export interface InlineOptions extends SystemOptions, CausalityOptions, Partial<KernelOptions> {
  /** The pool that runs tasks: also a system without nodes on threads computes on them. */
  readonly compute?: ComputePoolOptions;
}

export function inlineSystem(options: InlineOptions, log: Logger): System {
  const compute = new PiscinaPool(availableParallelism(), options.compute, log);
  const host = nodeHost(nowhere, log, compute);
  const causality = SystemCausality.of(options, ['main'])?.main;
  const kernel = new Kernel(host, { index: 0, nodes: ['main'], options, causality });
  const systemHost: SystemHost = {
    close: async () => {
      await compute.close();
      clearInterval(keepAlive);
    },
    setRef: (isRef) => {
      if (isRef) keepAlive.ref();
      else keepAlive.unref();
      host.setRef(isRef);
    },
    counters: () => new Map(),
    quiet: (timeout) => quiet(() => kernel.isQuiet, timeout),
    kill: killNone,
  };
  const system = new System(kernel, systemHost, options);
  // A running system keeps its process alive, until it is stopped or told not to; one that was refused does not.
  const keepAlive = setInterval(() => {}, 2 ** 30);
  return system;
}

/** Milliseconds between two looks. */
const LOOK = 2;

/** Waits until `isQuiet` holds so many times in a row, or the time is over; it is told how much of that is left. */
export async function quiet(
  isQuiet: (left: number) => boolean | Promise<boolean>,
  timeout: number,
  times = 2,
): Promise<boolean> {
  const until = performance.now() + timeout;
  for (let held = 0; ; ) {
    held = (await isQuiet(Math.max(0, until - performance.now()))) ? held + 1 : 0;
    if (held === times) return true;
    if (performance.now() >= until) return false;
    await new Promise((resolve) => setTimeout(resolve, LOOK));
  }
}
