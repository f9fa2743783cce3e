import type { NodeId, Ticks } from '@troupe/protocol';
import { keyValue, versioned } from '@troupe/state-machine';
import { expect, it } from 'vitest';
import { cryptographyOf } from './cryptography.ts';
import { deriveKeys, keysFor } from './keys.ts';
import { decodeOperation, encodeSwitch } from './operations.ts';
import { type Running, replicaMachine } from './replica-machine.ts';
import { isCertified, switchDigest } from './switch-certificate.ts';

const group = { group: 'bank', nodes: [...'abcd'] as NodeId[], quorum: 3 };
const keys = deriveKeys({ nodes: group.nodes }, 'test');
const cryptographyAt = (replica: string) => cryptographyOf(keysFor(keys, 'replicas', replica));
const signed = (replicas: string, entry: object = { to: 2 }, name = 'bank') =>
  [...replicas].map((id) => [
    id,
    cryptographyAt(id).sign(switchDigest(cryptographyAt(id), { ...group, group: name }, entry as never)),
  ]);

function versionAfter(data: Uint8Array): number {
  const machine = replicaMachine(versioned(keyValue(), { version: 2, previous: keyValue() }));
  const running = machine.create({ nodes: [] } as never) as Running<{ version: number }>;
  running.isCertified = (entry) => isCertified(cryptographyAt('a'), group, entry);
  machine.apply(
    running as never,
    { kind: 'execute', operations: [{ index: 1, time: 0 as Ticks, isQuery: false, data }] },
    true,
  );
  return running.state.version;
}

it('switches with the signatures of a quorum, in an operation that has no commands', () => {
  const operation = encodeSwitch({ to: 2, signatures: signed('abd') });
  expect(versionAfter(operation)).toBe(2);
  expect(decodeOperation(operation)).toEqual([]);
});

it.each([
  ['too few signatures', { to: 2, signatures: signed('ab') }],
  ['one signature three times', { to: 2, signatures: signed('aaa') }],
  ['a signature under another name', { to: 2, signatures: [...signed('ab'), ['c', signed('a')[0]?.[1]]] }],
  ['the signatures for another version', { to: 9, signatures: signed('abc') }],
  ['the signatures for another group', { to: 2, signatures: signed('abc', { to: 2 }, 'other') }],
  ['the signatures for a founding', { to: 2, signatures: signed('abc', { to: 2, founds: true }) }],
  ['malformed signatures', { to: 2, signatures: [null, ['a', 1], ['b', '!'], 'c'] }],
  ['malformed fields', { to: 2, founds: 1, removed: [1n], signatures: signed('abc') }],
  ['no fields', null],
])('ignores a switch with %s', (_, entry) => {
  expect(versionAfter(encodeSwitch(entry as never))).toBe(1);
});

it('ignores a switch that cannot be decoded', () => {
  expect(versionAfter(encodeSwitch({ to: 2, signatures: signed('abc') }).subarray(0, 40))).toBe(1);
});
