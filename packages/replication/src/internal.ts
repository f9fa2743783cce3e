export { statePages, streamCopies } from './backup/state-copy.ts';
