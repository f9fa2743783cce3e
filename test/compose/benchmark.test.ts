import { defineReplicated, replicated } from 'troupe/compose';
import { benchmark, REGISTER } from 'troupe/workloads';
import { expect, it } from 'vitest';

const register = replicated({
  init: () => ({ value: null as unknown }),
  on: { write: (state, value: unknown) => void (state.value = value) },
  reads: { read: ({ value }) => value },
});
const OnRaft = defineReplicated(import.meta, 'OnRaft', register, 'raft');
const OnBroadcast = defineReplicated(import.meta, 'OnBroadcast', register, 'broadcast');

it('measures a composed service with the defaults of 0.4', () => {
  for (const service of [OnRaft, OnBroadcast]) expect(benchmark(service, REGISTER).defaults).toBe('0.4');
});

it('keeps the defaults that a hand-written start may depend on', () => {
  expect(benchmark({ name: 'Own', start: async () => ({ ask: {} }) }, REGISTER).defaults).toBeUndefined();
});
