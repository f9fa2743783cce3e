export { queuePart } from './start.ts';
