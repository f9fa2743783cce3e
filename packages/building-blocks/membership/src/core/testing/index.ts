export { swimWith } from '../swim.ts';
