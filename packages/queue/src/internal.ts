export { queuePart } from './service/start.ts';
