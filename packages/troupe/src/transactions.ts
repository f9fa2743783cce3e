export {
  type AttachOptions,
  attach,
  type StartOptions,
  type StoreStatus,
  start,
  type Transaction,
  type TransactionalStore,
} from '@troupe/commit/transactions';
export type {} from './common-types.ts';
