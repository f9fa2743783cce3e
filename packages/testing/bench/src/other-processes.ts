/** Measures how much of the machine's CPU time other processes take during a benchmark. */

import { cpus } from 'node:os';
import { percent } from './format.ts';

/** From this share on, a report says that the machine was busy. */
const BUSY_SHARE = 0.2;
/** The operating system counts in ticks of about 10 ms, so a shorter time gives no usable share. */
const MILLISECONDS_MIN = 250;

/** Running totals in milliseconds. */
export interface MachineTimes {
  readonly now: number;
  readonly cpuCores: number;
  /** The time that all CPU cores have worked, and this process's part of it. */
  readonly machine: number;
  readonly own: number;
}

/** Returns a function that gives the share since this call, from 0 to 1, or null if it is not known. */
export function watchOtherProcesses(read: () => MachineTimes = readTimes): () => number | null {
  const before = read();
  return () => {
    const { now, cpuCores, machine, own } = read();
    const elapsed = now - before.now;
    if (elapsed < MILLISECONDS_MIN || cpuCores === 0 || cpuCores !== before.cpuCores) return null;
    const others = machine - before.machine - (own - before.own);
    return Math.min(1, Math.max(0, others / (cpuCores * elapsed)));
  };
}

/** Returns the sentence for a report, if the share calls for one. */
export const busyMachineNotes = (share: number | null): string[] =>
  share !== null && share >= BUSY_SHARE
    ? [
        `The machine was busy: other processes took ${percent(share)} of its CPU time. Repeat the run on an idle machine.`,
      ]
    : [];

function readTimes(): MachineTimes {
  const all = cpus();
  const { user, system } = process.cpuUsage();
  return {
    now: performance.now(),
    cpuCores: all.length,
    // On Windows, `sys` includes the time of interrupts.
    machine: all.reduce((sum, { times }) => sum + times.user + times.nice + times.sys, 0),
    own: (user + system) / 1_000,
  };
}
