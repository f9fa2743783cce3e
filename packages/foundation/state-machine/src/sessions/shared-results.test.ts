import { PLAIN_DEPTH_MAX } from '@troupe/protocol';
import { expect, it } from 'vitest';
import { atOnce } from '../incremental-snapshots.ts';
import { keyValue } from '../key-value/key-value.ts';
import { bytesBetween, pagesIn } from '../pages/paged-bytes.ts';
import { snapshotBytes } from '../pages/paged-snapshots.ts';
import { plainToBytes } from '../plain/plain-bytes.ts';
import type { Applying } from '../state-machine.ts';
import { sessionMachine } from './sessions.ts';

const AT = { index: 1, time: 0 } as Applying;
const store = keyValue();
const machine = sessionMachine(store, {}, true);
const prices = (): string[] => Array.from({ length: 100 }, (_, product) => `${product} `.repeat(300));
const READS = {
  transaction: { kind: 'transaction', conditions: [], success: [{ kind: 'get', key: 'a' }], failure: [] },
  'compare-and-set': { kind: 'compare-and-set', key: 'a', expected: { revision: 0 }, value: 1 },
  'compare-and-delete': { kind: 'compare-and-delete', key: 'a', expected: { revision: 0 } },
};

type State = ReturnType<typeof machine.create>;
type Found = { value: unknown };
type Reply = { result: { found?: Found; results?: Found[] } };

const send = (state: State, sequence: number, command: object) =>
  machine.apply(state, { kind: 'session-command', session: 1, sequence, answeredBelow: 0, command } as never, AT);
const valueIn = ({ result }: Reply): unknown => (result.found ?? result.results?.[0])?.value;

function storing(value: unknown): State {
  const state = machine.create();
  machine.apply(state, { kind: 'open-session' }, AT);
  send(state, 0, { kind: 'put', key: 'a', value });
  return state;
}

it.each(Object.entries(READS))('keeps one copy of a value that each %s returns, also after a restore', (_, read) => {
  const state = storing(prices());
  const sequences = Array.from({ length: 40 }, (_, index) => index + 1);
  const first = structuredClone(sequences.map((sequence) => send(state, sequence, read)));
  send(state, 41, { kind: 'put', key: 'a', value: 'new' });
  const snapshot = atOnce(snapshotBytes(machine, state));
  const held = pagesIn(snapshot).reduce((sum, page) => sum + ('frame' in page ? page.frame : page).length, 0);
  expect(held).toBeLessThan(snapshot.length / 2);

  const replies = [{ kind: 'put', revision: 1 }, ...first.map((reply) => (reply as Reply).result)];
  const rows = [[1, 0, 0, [...[...replies, { kind: 'put', revision: 2 }].entries()]]];
  const bytes = plainToBytes(['sessions 1', rows, store.snapshot(state.inner)]);
  expect(Buffer.compare(bytesBetween(snapshot), bytes)).toBe(0);
  expect(Buffer.compare(machine.snapshot(machine.restore(bytes)), bytes)).toBe(0);

  for (const each of [state, machine.restore(bytes)]) {
    const retried = sequences.map((sequence) => send(each, sequence, read));
    expect(retried).toEqual(first);
    expect(new Set((retried as Reply[]).map(valueIn)).size).toBe(1);
  }
});

it('reports a result that nests a stored value too deeply as malformed', () => {
  let deep: unknown = [];
  for (let depth = 0; depth < PLAIN_DEPTH_MAX; depth++) deep = [deep];
  const state = storing(deep);
  for (const each of [state, machine.restore(machine.snapshot(state))])
    expect(send(each, 1, READS.transaction)).toEqual({ kind: 'session-refused', reason: 'malformed-result' });
});
