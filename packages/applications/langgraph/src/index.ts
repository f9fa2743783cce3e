export { Checkpoints } from './checkpoints.ts';
export { TroupeSaver, type TroupeSaverOptions } from './saver.ts';
