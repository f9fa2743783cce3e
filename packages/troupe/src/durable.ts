export {
  type AttachOptions,
  attach,
  type DataQuery,
  type DurableApp,
  inspect,
  type MoveOptions,
  type PreflightFinding,
  type PreflightOptions,
  type PreflightReport,
  preflight,
  type SavedData,
  type StartOptions,
  start,
} from '@troupe/durable';
export type {} from './common-types.ts';
