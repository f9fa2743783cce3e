import { nodeId, ticks } from '@troupe/protocol';
import type { LogIndex } from '@troupe/state-machine';
import { describe, expect, it } from 'vitest';
import type { ParticipantRequest } from '../transactions/messages.ts';
import { type StorePart, TransactionBuffer, type Versioned } from './transaction-buffer.ts';
import { transactionalStore } from './transactional-store.ts';

/** The state passes through a snapshot after every command. */
function group() {
  let state = transactionalStore.create();
  const apply = (request: ParticipantRequest) => {
    const reply = transactionalStore.apply(state, request, { index: 1 as LogIndex, time: ticks(0) });
    state = transactionalStore.restore(transactionalStore.snapshot(state));
    return reply.kind === 'report' ? (reply.reason ?? reply.state) : reply.kind;
  };
  const prepare = (id: number, part: Partial<StorePart>) =>
    apply({ kind: 'prepare', id, payload: { reads: [], writes: [], ...part }, threePhase: null });
  const get = (key: string) => transactionalStore.query(state, { kind: 'get', key }) as Versioned;
  return { apply, prepare, get, state: () => state };
}

describe('a transactional store group', () => {
  it('lets readers share a key, and keeps a writer out until the last one has finished', () => {
    const { apply, prepare } = group();
    const reads: StorePart['reads'] = [['x', 0]];
    const writes: StorePart['writes'] = [['x', 1]];
    expect([prepare(1, { reads }), prepare(2, { reads })]).toEqual(['prepared', 'prepared']);
    apply({ kind: 'commit', id: 1 });
    expect(prepare(3, { writes })).toBe('conflict');
    apply({ kind: 'abort', id: 2 });
    expect([prepare(4, { reads, writes }), prepare(5, { reads })]).toEqual(['prepared', 'conflict']);
  });

  it('notices that a missing key existed in between', () => {
    const { apply, prepare, get } = group();
    const { version } = get('x');
    for (const [id, value] of [
      [1, 'value'],
      [2, undefined],
    ] as const) {
      prepare(id, { writes: [['x', value]] });
      apply({ kind: 'commit', id });
    }
    expect(get('x').value).toBeUndefined();
    expect(prepare(3, { reads: [['x', version]] })).toBe('conflict');
  });

  it('rejects a prepare after its abort, also once it has dropped the record', () => {
    const { apply, prepare, state } = group();
    apply({ kind: 'abort', id: 1 });
    expect(prepare(1, { writes: [['x', 1]] })).toBe('aborted');
    apply({ kind: 'forget', horizon: { next: 3, open: new Set([2]) } });
    apply({ kind: 'forget', horizon: { next: 2, open: new Set([1]) } });
    expect(state().finished.size).toBe(0);
    expect([prepare(1, { writes: [['x', 1]] }), prepare(2, { writes: [['x', 1]] })]).toEqual(['forgotten', 'prepared']);
  });

  it('votes no for a write that it could not commit', () => {
    expect(group().prepare(1, { writes: [['x', 'v'.repeat(1 << 21)]] })).toMatch(/larger than/);
  });

  it('keeps the assignment of keys to groups, on which stored data depends', () => {
    const buffer = new TransactionBuffer(['0', '1', '2'].map(nodeId));
    expect([...'abcdefghijkl'].map((key) => buffer.groupOf(key)).join('')).toMatchInlineSnapshot(`"001002002110"`);
  });
});
