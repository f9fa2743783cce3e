import * as util from 'node:util';
import { Encoder, valueInspector } from '@troupe/codec';
import { type NodeId, nodeId, type Ticks, TroupeError } from '@troupe/protocol';
import { memberMachine } from '@troupe/replication';
import { expect, it } from 'vitest';
import { keyValue, type LogIndex, type RaftReply, type RaftStatus } from '../../index.ts';
import { copyFrom } from './backup-source.ts';
import { newMembers } from './members.fixture.ts';
import type { MemberRef } from './members.ts';

it('copies from the most up-to-date follower that is not restoring a log snapshot and has a working disk', async () => {
  const members = newMembers();
  const asked: string[] = [];
  const statuses = new Map<NodeId, RaftStatus>();
  const answer = { kind: 'copy', index: 1 as LogIndex, time: 0 as Ticks, data: new ArrayBuffer(1) };
  for (const [name, lastApplied, isRestoring, diskFailure] of [
    ['a', 9, false, null],
    ['b', 9, true, null],
    ['c', 7, false, null],
    ['d', 8, false, null],
    ['e', 9, false, 'it is full'],
  ] as const) {
    const self = nodeId(name);
    const role = name === 'a' ? 'leader' : 'follower';
    statuses.set(self, {
      self,
      role,
      lastApplied,
      isRestoring,
      diskFailure,
      configuration: { witnesses: [] },
    } as never);
    const request = async (): Promise<RaftReply> => {
      asked.push(name);
      return { kind: 'read', index: 1 as LogIndex, answers: [answer] };
    };
    members.add(self, { ask: { request } } as unknown as MemberRef);
  }
  expect(await copyFrom(members, members.reader('read-index'), statuses, {})).toEqual(answer);
  expect(asked).toEqual(['d']);
});

it('does not ask the leader after a follower has used up the timeout', async () => {
  const members = newMembers();
  const asked: string[] = [];
  const statuses = new Map<NodeId, RaftStatus>();
  const late = new TroupeError('TROUPE_ASK_TIMEOUT', 'late');
  for (const role of ['leader', 'follower']) {
    const self = nodeId(role);
    statuses.set(self, { self, role, diskFailure: null, configuration: { witnesses: [] } } as never);
    const request = (): Promise<RaftReply> => {
      asked.push(role);
      return Promise.reject(late);
    };
    members.add(self, { ask: { request } } as unknown as MemberRef);
  }
  await expect(copyFrom(members, members.reader('read-index'), statuses, { timeout: 1 })).rejects.toBe(late);
  expect(asked).toEqual(['follower']);
});

it('backs up a store that is larger than any message', () => {
  const machine = memberMachine(keyValue(), {});
  const state = machine.create();
  const value = new Uint8Array(10_000);
  const at = { index: 1 as LogIndex, time: 0 as Ticks };
  machine.apply(state, { kind: 'open-session' }, at);
  const put = { kind: 'put', key: 'a', value } as const;
  machine.apply(state, { kind: 'session-command', session: 1, sequence: 0, answeredBelow: 0, command: put }, at);
  const encoder = new Encoder({ inspector: valueInspector(util), maxBytes: 1_000 });
  expect(() => encoder.encode(value)).toThrow('Send it in parts');
  encoder.encode(machine.query(state, { kind: 'copy' }));
  expect(encoder.transfers?.[0]?.byteLength).toBeGreaterThan(10_000);
});
