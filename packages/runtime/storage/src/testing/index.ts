export { DISK_CASES, type DiskCase } from './disk-cases.ts';
export type { VolumeCase, VolumeHarness } from './volume-case.ts';
export { VOLUME_CASES } from './volume-cases.ts';
