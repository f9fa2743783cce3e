export { decodeGlobalSnapshot, decodeSnapshot, encodeSnapshot, relocateSnapshot } from './snapshot-bytes.ts';
