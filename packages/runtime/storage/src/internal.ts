export { type Compacted, compactVolume, findVolumes, whileUnused } from './lmdb/compact.ts';
export { isStray } from './stray-files.ts';
