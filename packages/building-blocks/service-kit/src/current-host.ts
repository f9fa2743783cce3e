import type { Disk } from '@troupe/actors';
import { currentProcess } from '@troupe/actors/host';
import { localDisk } from '@troupe/storage';

/** The environment of a function that runs without a system, such as `raft.recover`. */
export interface OfflineHost {
  readonly disk: Disk;
  readonly log: { warn(fields: object, message: string): void };
  wall(): number;
}

const REAL_MACHINE = {
  clock: { wall: (): number => Date.now() },
  log: {
    warn: (fields: object, message: string): void =>
      process.emitWarning(message, { type: 'TroupeWarning', detail: JSON.stringify(fields) }),
  },
};

/** Returns the host of the simulated process, or the real machine. */
export function currentHost(): OfflineHost {
  const { clock, log } = currentProcess()?.host ?? REAL_MACHINE;
  return { disk: currentDisk(), log, wall: () => clock.wall() };
}

/** Returns the disk for code that has no host, such as `bootstrap`: that of the simulated process, or the real one. */
export function currentDisk(): Disk {
  return currentProcess()?.host.disk ?? localDisk;
}
