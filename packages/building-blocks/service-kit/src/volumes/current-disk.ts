import type { Disk } from '@troupe/actors';
import { currentProcess } from '@troupe/actors/host';
import { localDisk } from '@troupe/storage';

/** Returns the disk for code that has no host, such as `bootstrap`: that of the simulated process, or the real one. */
export function currentDisk(): Disk {
  return currentProcess()?.host.disk ?? localDisk;
}
