/** Steal time: a virtual machine wanted a processor, and its host ran something else. Figures of such a time are of a smaller machine. */
import { readFileSync } from 'node:fs';

/** Of the first line of /proc/stat: user, nice, system, idle, iowait, irq, softirq, steal. Guests' time is among the first two. */
const COLUMNS = 8;

/** @returns what gives the share of all processors' time that was stolen since, from 0 to 1; 0 where the system does not say */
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
    return ''; // Linux alone has it.
  }
}
