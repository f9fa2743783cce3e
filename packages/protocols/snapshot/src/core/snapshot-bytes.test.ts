import { isTroupeError } from '@troupe/protocol';
import { expect, test } from 'vitest';
import { openSnapshot, sealSnapshot } from './snapshot-bytes.ts';

const inspector = { isProxy: () => false };
const core = {
  state: { list: [1, 2, undefined, 5n], map: new Map([['a', -0]]) },
  timers: [{ timer: { scope: 0, name: 'tick' }, left: 3 }],
  durable: 1,
  persists: [{ token: 7, record: 'x' }],
  failed: ['z'],
  held: [{ to: 'n1', message: 'y', after: 7 }],
};
const parts = [{ node: 'n1', core, channels: [{ from: 'n1', messages: [1] }] }];
const value = { version: 2, id: 'n1/0/1', core: 'x', initiator: 'n1', parts };
const bytes = sealSnapshot(value, 'cores', inspector);

function whatIsWrong(changed: Uint8Array): unknown {
  try {
    openSnapshot(changed, 'cores');
  } catch (error) {
    return isTroupeError(error, 'TROUPE_SNAPSHOT_BYTES') ? error.data['what'] : error;
  }
  return 'nothing';
}

const changed = (at: number, to: number): Uint8Array => {
  const copy = bytes.slice();
  copy[at] = to;
  return copy;
};

test('a snapshot round-trips through its bytes', () => {
  expect(openSnapshot(bytes, 'cores')).toEqual(value);
  const within = new Uint8Array(bytes.length + 7);
  within.set(bytes, 7);
  expect(openSnapshot(within.subarray(7), 'cores')).toEqual(value);
});

test('truncation at any offset is reported as truncated', () => {
  for (let length = 0; length < bytes.length; length++)
    expect(whatIsWrong(bytes.subarray(0, length))).toBe('truncated');
});

test('corruption of any byte is detected and classified', () => {
  for (let at = 0; at < bytes.length; at++) {
    const found = whatIsWrong(changed(at, (bytes[at] as number) ^ 0xff));
    expect(found).not.toBe('nothing');
    if (at < 8) expect(found).toBe('magic');
    else if (at < 10) expect(found).toBe('version');
    else if (at < 12) expect(found).toBe('form');
    else if (at >= 24) expect(found).toBe('checksum');
  }
});

test('trailing bytes, another kind of snapshot and a non-array input are rejected', () => {
  expect(whatIsWrong(new Uint8Array([...bytes, 0]))).toBe('length');
  expect(() => openSnapshot(bytes, 'system')).toThrow('Expected a snapshot of a system of actors, got one of cores');
  expect(whatIsWrong('text' as never)).toBe('magic');
});

test('a snapshot of another version is rejected, and the error names both versions', () => {
  const later = sealSnapshot({ ...value, version: 3 }, 'cores', inspector);
  expect(whatIsWrong(later)).toBe('version');
  expect(() => openSnapshot(later, 'cores')).toThrow('of version 2, got one of version 3');
  expect(whatIsWrong(sealSnapshot(new Map(), 'cores', inspector))).toBe('version');
});

const ring = { scope: 0, name: undefined as unknown };
ring.name = ring;

test.each([
  ['parts', { parts: undefined }],
  [
    'parts[0].core.timers[0].timer',
    { parts: [{ ...parts[0], core: { ...core, timers: [{ timer: ring, left: 1 }] } }] },
  ],
  ['parts[0]', { parts: [null] }],
  ['parts[0].core', { parts: [{ node: 'n1', channels: [] }] }],
  ['parts[0].core.timers[0].left', { parts: [{ ...parts[0], core: { ...core, timers: [{ timer: 'x', left: -1 }] } }] }],
  ['parts[0].core.held[0].after', { parts: [{ ...parts[0], core: { ...core, held: [{ to: 'n1', after: {} }] } }] }],
  ['parts[0].channels[0].messages', { parts: [{ ...parts[0], channels: [{ from: 'n1' }] }] }],
])('a malformed snapshot is rejected with the path: %s', (place, changes) => {
  const malformed = sealSnapshot({ ...value, ...changes }, 'cores', inspector);
  expect(whatIsWrong(malformed)).toBe('value');
  expect(() => openSnapshot(malformed, 'cores')).toThrow(`malformed at snapshot.${place}. Use an intact copy`);
});

test('a value that cannot be encoded is rejected with its path', () => {
  expect(() => sealSnapshot({ parts: [{ state: { run: () => {} } }] }, 'cores', inspector)).toThrow(
    'snapshot.parts[0].state.run',
  );
});
