export { STORAGE_ERRORS, type StorageErrorCode } from './errors.ts';
export { restoreVolume } from './lmdb/copy-volume.ts';
export { openVolume, type VolumeOptions } from './lmdb/open-volume.ts';
export { volumesIn } from './lmdb/place.ts';
export { openTable, type Table, type TableChange, type TableOptions } from './lmdb/table.ts';
export { MemoryDisk, type MemoryDiskOptions, type SyncFault } from './memory/memory-disk.ts';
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
} from './store.ts';
export { syncDirectory } from './sync-path.ts';
