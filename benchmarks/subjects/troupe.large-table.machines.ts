import { defineReplicated, replicated } from 'troupe/compose';
import { BATCHES_PER_SNAPSHOT } from '../workloads/large-table.ts';

type Row = { name: string; tags: string[]; visits: number };

const customers = replicated({
  init: () => ({ rows: new Map<number, Row>(), visits: 0 }),
  on: {
    load({ rows }, count: number) {
      for (let left = count; left > 0; left--)
        rows.set(rows.size, { name: `customer ${rows.size}`, tags: ['a', 'b'], visits: 0 });
    },
    visit(state) {
      (state.rows.get(state.visits % state.rows.size) as Row).visits++;
      return ++state.visits;
    },
  },
});

export const PbftTable = defineReplicated(import.meta, 'PbftTable', customers, 'pbft');
export const RaftTable = defineReplicated(import.meta, 'RaftTable', customers, 'raft', {
  raft: { snapshotEntries: BATCHES_PER_SNAPSHOT },
});
