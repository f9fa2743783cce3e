/**
 * The two messages that every subject sends: a small one, and a realistic one (Raft's AppendEntries with two entries).
 * Each is a fresh object with a constant key order, as in a real program.
 */
export interface Small {
  readonly type: 'inc';
  readonly id: number;
  readonly n: number;
}

export interface Realistic {
  readonly type: 'append';
  readonly term: number;
  readonly leaderId: string;
  readonly prevLogIndex: number;
  readonly prevLogTerm: number;
  readonly leaderCommit: number;
  readonly entries: readonly { readonly term: number; readonly index: number; readonly command: string }[];
}

export type Message = Small | Realistic;

export function small(n: number): Small {
  return { type: 'inc', id: 7, n };
}

export function realistic(index: number): Realistic {
  return {
    type: 'append',
    term: 7,
    leaderId: 'node-1',
    prevLogIndex: index,
    prevLogTerm: 6,
    leaderCommit: index - 3,
    entries: [
      { term: 7, index: index + 1, command: commandOf(index + 1) },
      { term: 7, index: index + 2, command: commandOf(index + 2) },
    ],
  };
}

/** More distinct commands than any codec's string cache holds, as in a real program. */
const COMMANDS = Array.from({ length: 10_007 }, (_, n) => `set x ${n}`);

function commandOf(index: number): string {
  return COMMANDS[index % COMMANDS.length] as string;
}
