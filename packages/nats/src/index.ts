export { CLUSTER_ERRORS } from './errors.ts';
