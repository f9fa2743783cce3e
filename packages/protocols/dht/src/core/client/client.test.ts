import { expect, it } from 'vitest';
import type { Operation, Result } from '../data/operations.ts';
import { failure } from '../errors.ts';
import type { BatchRequest } from '../messages/requests.ts';
import { createRing } from '../ring/ring.ts';
import { type BatchOutcome, DhtClient, type DhtClientOptions } from './client.ts';

const ring = createRing({ store: 's', strongPrefixes: ['lock:'] }, ['a', 'b', 'c']);
const PUT: Operation = { kind: 'put', key: 'k', value: 'v' };
const GET: Operation = { kind: 'get', key: 'k' };
const PARTITIONED = failure('TROUPE_DHT_PARTITIONED', '');

function replyWith(result: Result, { operations }: BatchRequest): BatchOutcome {
  return { kind: 'batch', results: operations.map(() => result), token: 7, ring: null };
}

/** A client whose members all answer as `answer` decides, under virtual time. */
function scripted(
  answer: (request: BatchRequest, now: number) => BatchOutcome,
  options?: DhtClientOptions,
  first = ring,
) {
  const events: { at: number; action: () => void }[] = [];
  const sent: { member: string; request: BatchRequest }[] = [];
  let now = 0;
  const after = (ticks: number, action: () => void): void => void events.push({ at: now + ticks, action });
  const client = new DhtClient(
    first,
    {
      now: () => now,
      after,
      send(member, request, done) {
        sent.push({ member, request });
        after(1, () => done(answer(request, now)));
      },
      strong: (_, done) => after(1, () => done({ kind: 'written', version: 1 })),
    },
    options,
  );
  const run = (operations: readonly Operation[], isAbandoned?: () => boolean): Result[] => {
    const results: Result[] = [];
    for (const operation of operations) client.submit(operation, (result) => results.push(result), isAbandoned);
    for (let event = events.shift(); event !== undefined; event = events.sort((a, b) => a.at - b.at).shift()) {
      now = event.at;
      event.action();
    }
    return results;
  };
  return { client, sent, run };
}

it('sends the operations of one turn in bounded batches, with the session token', () => {
  const { sent, run } = scripted((request) => replyWith({ kind: 'written' }, request));
  expect(run(new Array(300).fill(PUT))).toHaveLength(300);
  run([PUT]);
  expect(sent.map(({ request }) => `${request.operations.length}@${request.token}`)).toEqual(['256@0', '44@0', '1@7']);
});

it('sends strong keys to consensus and invalid operations nowhere', () => {
  const { client, sent, run } = scripted(() => 'not-sent');
  const results = run([
    { ...PUT, w: 4 },
    { ...PUT, key: 'lock:a' },
  ]);
  expect(results).toMatchObject([{ code: 'TROUPE_DHT_INVALID' }, { version: 1 }]);
  expect(sent).toEqual([]);
  expect(() => client.resume(-1)).toThrow(expect.objectContaining({ code: 'TROUPE_DHT_INVALID' }));
});

it('retries a read on every member, but never repeats a write that may have taken effect', () => {
  const { sent, run } = scripted(() => 'no-reply');
  expect(run([PUT, GET])).toMatchObject([{ code: 'TROUPE_DHT_OUTCOME_UNKNOWN' }, { code: 'TROUPE_DHT_UNAVAILABLE' }]);
  expect(sent.map(({ request }) => request.operations)).toEqual([[PUT, GET], [GET], [GET]]);
  expect(new Set(sent.map(({ member }) => member)).size).toBe(3);
});

it('reports the rejection of a reachable member rather than the silence of the others', () => {
  const { run } = scripted((request, now) => (now === 1 ? replyWith(PARTITIONED, request) : 'not-sent'));
  expect(run([PUT])).toEqual([PARTITIONED]);
});

it('deletes the siblings that it has read if the caller gives no context', () => {
  const context = [['a/1', 2]] as const;
  const answer = (request: BatchRequest): BatchOutcome =>
    replyWith(
      request.operations[0]?.kind === 'get' ? { kind: 'read', values: ['v'], context } : { kind: 'written' },
      request,
    );
  const { sent, run } = scripted(answer, {}, createRing({ store: 's', conflicts: 'siblings' }, ['a']));
  expect(run([{ kind: 'delete', key: 'k' }])).toEqual([{ kind: 'written' }]);
  expect(sent.map(({ request }) => request.operations)).toEqual([[GET], [{ kind: 'delete', key: 'k', context }]]);
});

it('waits for a partition to heal until the deadline or until the caller gives up', () => {
  const healsAt500 = (request: BatchRequest, now: number): BatchOutcome =>
    replyWith(now < 500 ? PARTITIONED : { kind: 'written' }, request);
  const wait = { partitionStrategy: 'wait' } as const;
  expect(scripted(healsAt500, wait).run([PUT])).toEqual([{ kind: 'written' }]);
  expect(scripted(healsAt500, { ...wait, waitTicks: 300 }).run([PUT])).toEqual([PARTITIONED]);
  expect(scripted(healsAt500, wait).run([PUT], () => true)).toEqual([PARTITIONED]);
  expect(scripted(healsAt500, { partitionStrategy: 'fail-fast' }).run([PUT])).toEqual([PARTITIONED]);
});

it('repeats reads in smaller batches when the reply to a large one cannot be delivered', () => {
  const read: Result = { kind: 'read', values: ['large'], context: null };
  const { run } = scripted((request) => (request.operations.length > 16 ? 'no-reply' : replyWith(read, request)));
  expect(run(new Array(100).fill(GET))).toEqual(new Array(100).fill(read));
});
