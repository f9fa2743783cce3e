/**
 * Lets the simulator stand in for the operating system's process, so that ordinary start-up code runs in a simulation.
 * Outside a simulation there is no hosted process, and nothing of the simulator is loaded.
 */

import type { Host } from '../api/kernel.ts';
import type { CausalityOptions } from '../causal/system-causality.ts';
import type { GivenKernelOptions } from '../kernel/kernel-options.ts';
import type { NodeRestarts, Redelivery } from '../nodes/node-lives.ts';
import type { System } from '../system/system.ts';
import type { SystemOptions } from '../system/system-options.ts';
import type { SystemNetwork } from './network.ts';

/** The validated options of a worker node in a hosted process. */
export interface HostedNode extends NodeRestarts {
  /** The name of the node. */
  readonly name: string;
  /** How long the node may be unresponsive before it is terminated, in milliseconds, or false. */
  readonly hangTimeout: number | false;
  /** Which messages are redelivered after the node restarts. */
  readonly redeliver: Redelivery;
}

/** The options of a system in a hosted process. */
export interface HostedSystemOptions extends SystemOptions, CausalityOptions, GivenKernelOptions {
  /** The worker nodes. An inline system has none. */
  readonly nodes: readonly HostedNode[];
  /** The capacity of the channel between two nodes, in bytes. */
  readonly ringBytes: number;
  /** Connects the system to other processes. */
  readonly network: SystemNetwork | undefined;
}

/** One incarnation of a simulated process, as `createSystem` and the services see it. */
export interface HostedProcess {
  /** The host of the thread that is running, with its clock, randomness, disk and broker. */
  readonly host: Host;
  /** Absent in a simulation of actors, whose only system the simulator creates. */
  readonly launcher?: SystemLauncher;
}

/** Starts and stops the systems of a hosted process, for `createSystem`. */
export interface SystemLauncher {
  /** Runs a real module import while virtual time stands still. */
  load(importModule: () => Promise<unknown>): Promise<unknown>;
  /** Starts a system of simulated nodes. */
  startSystem(options: HostedSystemOptions): System;
  /** Keeps the process from exiting until the promise settles. */
  keepAlive<T>(work: Promise<T>): Promise<T>;
  /** Drains the system when the process is stopped gracefully. */
  drainOnSigterm(system: System): void;
}

let find: (() => HostedProcess | undefined) | undefined;

/** Returns the simulated process that the calling code runs in, or undefined outside a simulation. */
export function currentProcess(): HostedProcess | undefined {
  return find?.();
}

/** Sets the function behind `currentProcess` for the duration of a simulated run. Undefined removes it. */
export function hostProcesses(finder: (() => HostedProcess | undefined) | undefined): void {
  find = finder;
}
