import { readFileSync } from 'node:fs';

/** Returns the CPU seconds of all child processes that have ended. Only Linux reports them. */
export function cpuSecondsOfChildren(): number {
  if (process.platform !== 'linux') return 0;
  const fields = readFileSync('/proc/self/stat', 'utf8').replace(/^.*\) /, '');
  const [user, system] = fields.split(' ').slice(13);
  return (Number(user) + Number(system)) / 100;
}

/** Returns the CPU seconds of this process, its threads and the child processes that have ended. */
export function cpuSeconds(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6 + cpuSecondsOfChildren();
}
