/** A key-value store with serializable transactions: `import * as transactions from 'troupe/transactions'`. */

export {
  type AttachStoreOptions as AttachOptions,
  attach,
  type StartStoreOptions as StartOptions,
  start,
} from './start-store.ts';
export type { StoreStatus, Transaction, TransactionalStore } from './transactional-store.ts';
