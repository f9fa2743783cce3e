/** Measures steal time, during which a virtual machine was ready to run but its host ran something else. */
import { readFileSync } from 'node:fs';

/**
 * The columns of /proc/stat to sum: user, nice, system, idle, iowait, irq, softirq, steal. Guest time is already
 * included in the first two.
 */
const COLUMNS = 8;

/** Returns a function that gives the fraction of CPU time stolen since this call, or 0 if that is not available. */
export function watchSteal(read: () => string = processorTimes): () => number {
  const before = ticksIn(read());
  return () => {
    const spent = ticksIn(read()).map((ticks, column) => ticks - (before[column] ?? 0));
    const all = spent.reduce((sum, ticks) => sum + ticks, 0);
    return all > 0 ? (spent[COLUMNS - 1] ?? 0) / all : 0;
  };
}

const ticksIn = (stat: string): number[] =>
  (/^cpu +(.*)/.exec(stat)?.[1]?.split(' ', COLUMNS) ?? []).map((ticks) => Number(ticks));

function processorTimes(): string {
  try {
    return readFileSync('/proc/stat', 'utf8');
  } catch {
    return ''; // Only Linux has /proc/stat.
  }
}
