import { defineRaft, keyValue } from 'troupe/raft';

const history = { changesMax: 100_000, changesBytesMax: 64 * 2 ** 20 };

export const OnRaft = defineRaft(import.meta, 'OnRaft', keyValue(history));
