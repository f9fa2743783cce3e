/**
 * Measures a small write to a table of 20,000 and of 200,000 rows, with the pauses for snapshots and comparisons:
 *
 *     npx troupe bench examples/protocols/large-table.ts --concurrency 16 --seconds 15 --timeout 120
 */
import { defineBenchmark } from 'troupe/bench';
import { defineReplicated, replicated } from 'troupe/compose';
import { generateKeys } from 'troupe/pbft';

type Row = { name: string; tags: string[]; visits: number };

const ROWS_PER_LOAD = 5_000;

const customers = replicated({
  init: () => ({ rows: new Map<number, Row>(), visits: 0 }),
  on: {
    load({ rows }) {
      for (let left = ROWS_PER_LOAD; left > 0; left--)
        rows.set(rows.size, { name: `customer ${rows.size}`, tags: ['a', 'b'], visits: 0 });
    },
    visit: (state) => ++(state.rows.get(state.visits++ % state.rows.size) as Row).visits,
  },
  reads: { visits: (state) => state.visits },
});

export const OnRaft = defineReplicated(import.meta, 'OnRaft', customers, 'raft');
export const OnPaxos = defineReplicated(import.meta, 'OnPaxos', customers, 'paxos');
export const OnPbft = defineReplicated(import.meta, 'OnPbft', customers, 'pbft');
export const OnBroadcast = defineReplicated(import.meta, 'OnBroadcast', customers, 'broadcast');

const LONG_TIMEOUT = { timeout: 60_000 };

const writes = (service: typeof OnRaft | typeof OnPaxos | typeof OnPbft | typeof OnBroadcast, rows: number) =>
  defineBenchmark({
    operation: `a write to one of ${rows} rows`,
    nodes: service === OnPbft ? 4 : 3,
    async setup({ system, nodes, storage }) {
      const keys = service === OnPbft && { keys: generateKeys({ nodes }) };
      const { ask } = await service.start(system, { nodes, storage, ...keys } as never);
      for (let loaded = 0; loaded < rows; loaded += ROWS_PER_LOAD) await ask.load(undefined, LONG_TIMEOUT);
      return { ask, calls: 0 };
    },
    async run(subject) {
      await subject.ask.visit(undefined, LONG_TIMEOUT);
      subject.calls++;
    },
    check: async ({ ask, calls }) =>
      (await ask.visits(undefined, LONG_TIMEOUT)) === calls || 'A write was lost or repeated.',
  });

export const raft20k = writes(OnRaft, 20_000);
export const raft200k = writes(OnRaft, 200_000);
export const paxos20k = writes(OnPaxos, 20_000);
export const paxos200k = writes(OnPaxos, 200_000);
export const pbft20k = writes(OnPbft, 20_000);
export const pbft200k = writes(OnPbft, 200_000);
export const broadcast20k = writes(OnBroadcast, 20_000);
export const broadcast200k = writes(OnBroadcast, 200_000);
