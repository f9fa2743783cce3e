/** A system with a single node, which runs on the calling thread. */

import { availableParallelism } from 'node:os';
import { clearInterval, setInterval } from 'node:timers';
import {
  type CausalityOptions,
  type GivenKernelOptions,
  Kernel,
  killNone,
  type Logger,
  nowhere,
  System,
  SystemCausality,
  type SystemHost,
  type SystemNetwork,
  type SystemOptions,
} from '@troupe/actors';
import { Monitor } from '@troupe/actors/host';
import { PiscinaPool } from '../compute/compute-pool.ts';
import type { ComputePoolOptions } from '../compute/pool-options.ts';
import { nodeHost } from '../host/node-host.ts';
import { failWithSystem } from './process-exit.ts';

/** Options for `inlineSystem`. */
export interface InlineOptions extends SystemOptions, CausalityOptions, GivenKernelOptions {
  /** Options for the compute pool. Tasks run on worker threads even in an inline system. */
  readonly compute?: ComputePoolOptions;
  /** Connects the system to other processes. */
  readonly network?: SystemNetwork | undefined;
}

/**
 * Creates an actor system that runs on the calling thread. Most programs call `createSystem` from `troupe` instead.
 *
 * @throws TROUPE_OPTION_INVALID if an option is invalid.
 */
export function inlineSystem(options: InlineOptions, log: Logger): System {
  const compute = new PiscinaPool(availableParallelism(), options, log);
  const host = nodeHost(options.network?.over(nowhere) ?? nowhere, log, compute);
  const causality = SystemCausality.of(options, ['main'])?.main;
  const kernel = new Kernel(host, { index: 0, nodes: ['main'], options, causality });
  options.network?.attach(kernel);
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
    kill: killNone,
  };
  const system = new System(kernel, options.network?.around(systemHost) ?? systemHost, options);
  // Keep the process alive until the system is stopped or unref'd. This comes last, so invalid options leave no timer.
  const keepAlive = setInterval(() => {}, 2 ** 30);
  failWithSystem(system);
  compute.open(kernel.use(Monitor));
  return system;
}
