export type { Disk, Table as DiskTable, TableChange, TableOptions } from '@troupe/actors/host';
export { STORAGE_ERRORS, type StorageErrorCode } from './errors.ts';
export { restoreVolume } from './lmdb/copy-volume.ts';
export { openVolume } from './lmdb/open-volume.ts';
export { volumesIn } from './lmdb/place.ts';
export { openTable, type Table } from './lmdb/table.ts';
export { localDisk } from './local-disk.ts';
export type { Choose, SyncFault } from './memory/device.ts';
export { MemoryDisk, type MemoryDiskOptions } from './memory/memory-disk.ts';
export {
  type BlobChunk,
  type BlobStatus,
  type LogStore,
  type RestoreOptions,
  type StoreBatch,
  type SyncOptions,
  VOLUME_BOUNDS,
  type Volume,
  type VolumeBounds,
  type VolumeOptions,
} from './store.ts';
export { syncDirectory } from './sync-path.ts';
