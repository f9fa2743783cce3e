import type { Operations } from './log-state.ts';

export type Write = (out: Operations) => void;

/** A copy of the operations of a commit. */
interface RecordedWrite {
  /** The size of the records that it puts. */
  readonly bytes: number;
  readonly removals: number;
  readonly repeat: Write;
}

/** Calls `write` now, for a commit that has to wait. The source of its operations may change meanwhile. */
export function recordWrite(write: Write): RecordedWrite {
  const operations: (readonly [key: Buffer, record?: Buffer])[] = [];
  write({
    put: (key, record) => void operations.push([Buffer.from(key), Buffer.from(record)]),
    remove: (key) => void operations.push([Buffer.from(key)]),
  });
  return {
    bytes: operations.reduce((sum, [, record]) => sum + (record?.length ?? 0), 0),
    removals: operations.filter(([, record]) => record === undefined).length,
    repeat(out) {
      for (const [key, record] of operations) {
        if (record === undefined) out.remove(key);
        else out.put(key, record);
      }
    },
  };
}
