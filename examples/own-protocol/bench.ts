/**
 * Compares a write to the register with a write to one key in Raft:
 *
 *     npx troupe bench examples/own-protocol/bench.ts --concurrency 1,8,64 --html report.html
 */
import { type BenchmarkOperation, type BenchmarkTotals, defineBenchmark } from 'troupe/bench';
import { defineRaft, KeyValueStore, keyValue, start } from 'troupe/raft';
import { Register } from './register.ts';

export const Store = defineRaft(import.meta, 'Store', keyValue());

const textOf = ({ caller, count, payload }: BenchmarkOperation): string => `${caller}/${count}/${payload}`;

/** Each caller writes in sequence, so the final value must be the last write of some caller. */
const isLastWrite = (value: unknown, { counts, payload }: BenchmarkTotals): boolean =>
  counts.some((count, caller) => value === textOf({ caller, count, payload }));

export const abd = defineBenchmark({
  operation: 'a write to the ABD register',
  setup: ({ system, nodes, storage }) => Register.start(system, { nodes, storage }),
  run: (register, operation) => register.request({ kind: 'write', value: textOf(operation) }),
  check: async (register, totals) => isLastWrite((await register.request({ kind: 'read' })).value, totals),
});

export const raft = defineBenchmark({
  operation: 'a put to one key of a Raft store',
  setup: async ({ system, nodes, storage }) =>
    new KeyValueStore(await start(system, { machine: Store, nodes, storage })),
  run: (store, operation) => store.put('register', textOf(operation)),
  check: async (store, totals) => isLastWrite((await store.get('register'))?.value, totals),
});
