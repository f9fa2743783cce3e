export { type Compacted, compactVolume, findVolumes, whileUnused } from './lmdb/compact.ts';
export { renameWithRetry } from './rename.ts';
export { isStray } from './stray-files.ts';
