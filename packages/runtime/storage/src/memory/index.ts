/** `@troupe/storage/memory`: in-memory volumes and tables, and the errors of a disk, for implementations of `Disk`. */

export {
  diskFailed,
  diskFull,
  fileFailure,
  foreignOwner,
  storeInUse,
  volumeExists,
  volumeMissing,
} from '../volume-errors.ts';
export type { Device, SyncFault } from './device.ts';
export { TableImage } from './table-image.ts';
export { VolumeImage } from './volume-image.ts';
