import { defineRaft, keyValue } from 'troupe/raft';

/** A key-value store that is replicated on every node. */
export const Store = defineRaft(import.meta, 'Store', keyValue());
