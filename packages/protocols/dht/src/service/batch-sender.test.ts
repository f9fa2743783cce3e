import type { NodeId } from '@troupe/protocol';
import type { ClientHost } from '@troupe/service-kit';
import { expect, it } from 'vitest';
import type { DhtRequest } from '../index.ts';
import { BatchSender } from './batch-sender.ts';
import type { MemberRefs } from './member-refs.ts';

const MEMBER = 'n1' as NodeId;

it.each([
  ['small', 1, '', 8],
  ['full', 256, '', 2],
  ['large', 1, 'x'.repeat(2 ** 20), 1],
])('limits the %s batches in flight, and lets direct requests pass them', async (_, length, value, limit) => {
  const inFlight: { readonly kind: string; readonly reply: (reply: unknown) => void }[] = [];
  const send = (_: NodeId, { kind }: DhtRequest) => new Promise((reply) => inFlight.push({ kind, reply }));
  const host = { detached: (body: () => unknown) => body() } as ClientHost;
  const sender = new BatchSender(host, { send } as unknown as MemberRefs, 1_000);
  const operations = Array.from({ length }, () => ({ kind: 'put', key: 'a', value }) as const);
  const answered = Promise.withResolvers<unknown>();
  for (let i = 0; i < 20; i++) sender.send(MEMBER, { kind: 'batch', operations, token: 0, epoch: 1 }, answered.resolve);
  sender.send(MEMBER, { kind: 'reserve', token: 0, epoch: 1 }, () => {});
  expect(inFlight.map(({ kind }) => kind)).toEqual([...Array(limit).fill('batch'), 'reserve']);
  inFlight[0]?.reply({ kind: 'batch' });
  await answered.promise;
  expect(inFlight).toHaveLength(limit + 2);
});
