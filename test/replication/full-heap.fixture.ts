/** A machine with its own compressed snapshots, whose state takes about 1 KiB for each row. */
import { gunzipSync, gzipSync } from 'node:zlib';
import { definePaxos } from 'troupe/paxos';
import { definePbft } from 'troupe/pbft';
import { defineRaft } from 'troupe/raft';

interface State {
  readonly rows: Map<number, { readonly text: string }>;
  readonly banned: Set<string>;
}

const ROWS_PER_LINE = 1_000;

/** A command adds rows or bans a user. The snapshot omits the banned users. */
const machine = {
  create: (): State => ({ rows: new Map(), banned: new Set() }),
  apply({ rows, banned }: State, { add = 0, ban }: { add?: number; ban?: string }): null {
    if (ban !== undefined) banned.add(ban);
    for (let left = add; left > 0; left--)
      rows.set(rows.size, { text: Buffer.alloc(900, `${rows.size % 7}`).toString('latin1') });
    return null;
  },
  query: (state: State): number[] => [state.rows.size, state.banned.size],
  snapshot({ rows }: State): Uint8Array {
    const [entries, lines] = [rows.entries(), [] as Buffer[]];
    for (let left = rows.size; left > 0; left -= ROWS_PER_LINE) {
      const line = Array.from({ length: Math.min(left, ROWS_PER_LINE) }, () => entries.next().value);
      lines.push(Buffer.from(`${gzipSync(JSON.stringify(line), { level: 1 }).toString('base64')}\n`));
    }
    return Buffer.concat([...lines, Buffer.from('\n')]);
  },
  restore(data: Uint8Array): State {
    const state = machine.create();
    for (const line of Buffer.from(data).toString().split('\n').filter(Boolean))
      for (const [id, row] of JSON.parse(gunzipSync(Buffer.from(line, 'base64')).toString())) state.rows.set(id, row);
    return state;
  },
};

export const INTERVAL = 8;
export const OnRaft = defineRaft(import.meta, 'OnRaft', machine, { raft: { snapshotEntries: INTERVAL } });
export const OnPaxos = definePaxos(import.meta, 'OnPaxos', machine, { paxos: { snapshotSlots: INTERVAL } });
export const OnPbft = definePbft(import.meta, 'OnPbft', machine, { pbft: { checkpointInterval: INTERVAL } });
