export { workflowPart } from './start.ts';
