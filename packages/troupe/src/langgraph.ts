export { Checkpoints, TroupeSaver, type TroupeSaverOptions } from '@troupe/langgraph';
