/** Checks a call's result against the exchanges that carried it, whatever other calls were in flight. */
import type { Operation, Result } from '@troupe/dht';
import { failed, UNAVAILABLE, UNKNOWN } from '../reference/grammar.ts';
import { demandOf, isMet } from '../reference/quorums.ts';
import { check, expect, same, sum } from '../run.ts';
import {
  type Call,
  type Exchange,
  isTurnedAway,
  membersOf,
  type Outcome,
  ofKind,
  type Peers,
  PROPERTIES,
  versionIn,
} from './peers.ts';

const mayApply = (result: Result): boolean => result.kind !== 'failed' || result.code === UNKNOWN;

export function readsFirst({ ring }: Peers, operation: Operation): boolean {
  return ring.layout.conflicts === 'siblings' && operation.kind === 'delete' && operation.context == null;
}

/** Keys are distinct, except those of puts, whose values are. */
export function indexIn({ request }: Exchange, operation: Operation): number {
  const written = (each: Operation): unknown => (each.kind === 'put' ? each.value : null);
  const { kind, key } = operation;
  if (request.kind === 'batch')
    return request.operations.findIndex(
      (it) => it.key === key && it.kind === kind && written(it) === written(operation),
    );
  return request.kind === 'store'
    ? request.keys.findIndex((it, i) => it === key && request.values[i] === written(operation))
    : -1;
}

export function checkCall(peers: Peers, call: Call): void {
  const { operation, outcomes } = call;
  expect(PROPERTIES.results, 'The number of results', outcomes.length, 1);
  const [{ result, at }] = outcomes as [Outcome];
  const possible = operation.kind === 'get' ? readResults(peers, operation, at) : writeResults(peers, call, result, at);
  check(
    PROPERTIES.results,
    'the result follows from a reply',
    possible.some((each) => same(each, result)),
    [operation, result, possible],
  );
}

function coordinated({ log }: Peers, operation: Operation, until = Infinity): Result[] {
  const batches = ofKind(log, 'batch').filter((each) => each.endsAt <= until && indexIn(each, operation) >= 0);
  return batches.map((each) => resultIn(each, operation, indexIn(each, operation)));
}

function readResults(peers: Peers, operation: Operation, until: number): Result[] {
  const { key } = operation;
  const results = coordinated(peers, operation, until);
  const fetches = ofKind(peers.log, 'fetch').filter(
    (each) => each.endsAt <= until && versionIn(each, key) !== undefined,
  );
  for (const first of fetches) {
    const demand = demandOf(first.ring, peers.settings, operation);
    const agreeing = fetches.filter(
      (each) =>
        each.sentAt === first.sentAt &&
        versionIn(each, key) === versionIn(first, key) &&
        (each.request.durable || demand.repair !== 'first'),
    );
    if (isMet(demand, membersOf(agreeing))) results.push(peers.resultOf(key, versionIn(first, key) as number));
  }
  return results;
}

function writeResults(peers: Peers, call: Call, result: Result, until: number): Result[] {
  const { operation } = call;
  const stores = ofKind(peers.log, 'store').filter((each) => indexIn(each, operation) >= 0);
  const isDirect = !stores.every(isTurnedAway);
  const attempts = Number(isDirect) + coordinated(peers, operation).filter(mayApply).length;
  expect(PROPERTIES.effects, 'The attempts that may have had an effect', attempts, Number(mayApply(result)));
  if (readsFirst(peers, operation)) return deleteResults(peers, call, until);
  if (!isDirect) return coordinated(peers, operation, until);
  const demand = demandOf(reservationOf(peers, stores[0] as Exchange<'store'>).ring, peers.settings, operation);
  expect(PROPERTIES.requests, 'The replicas of a write', membersOf(stores).sort(), demand.holders.toSorted());
  const optionsOf = (it: object = {}): unknown[] => ['level', 'n', 'w', 'ttl'].map((name) => it[name as never]);
  for (const each of stores)
    expect(
      PROPERTIES.requests,
      'The options',
      optionsOf(each.request.options?.[indexIn(each, operation)]),
      optionsOf(operation),
    );
  expect(
    PROPERTIES.effects,
    'The stamps of a write',
    new Set(stores.map((each) => each.request.offsets[indexIn(each, operation)])).size,
    1,
  );
  const ended = stores.filter(({ endsAt }) => endsAt <= until);
  const isWritten =
    isMet(demand, membersOf(ended.filter(({ reply }) => reply.kind === 'stored'))) ||
    ended.some((each) => resultIn(each, operation, indexIn(each, operation)).kind === 'written');
  if (isWritten) return [{ kind: 'written' }];
  return ended.length === stores.length ? [failed(UNKNOWN)] : [];
}

/** A delete of siblings without a context removes what a read has found, unless it is abandoned first. */
function deleteResults(peers: Peers, { operation, abandonedAt }: Call, until: number): Result[] {
  const first = ofKind(peers.log, 'batch').find((each) => indexIn(each, operation) >= 0);
  const reads = readResults(peers, { ...operation, kind: 'get' }, first?.sentAt ?? until);
  if (first === undefined)
    return until < abandonedAt ? reads.filter(({ kind }) => kind === 'failed') : [...reads, failed(UNAVAILABLE)];
  const sent = first.request.operations[indexIn(first, operation)];
  const isRead = reads.some((read) => read.kind === 'read' && same(sent, { ...operation, context: read.context }));
  check(PROPERTIES.requests, 'a delete has the context of its read', isRead && first.sentAt < abandonedAt, sent);
  return coordinated(peers, operation, until);
}

function reservationOf({ log }: Peers, { member, request }: Exchange<'store'>): Exchange {
  const found = log.find(({ reply }) => reply.kind === 'reserved' && reply.reservation === request.reservation);
  check(PROPERTIES.requests, 'a write has a reservation', found?.member === member, request);
  return found;
}

/** The writes of a round have the highest clock of its replicas, a writer of their own, and are counted once. */
export function checkStamps(peers: Peers): void {
  for (const [writer, round] of Map.groupBy(ofKind(peers.log, 'store'), ({ request }) => request.writer)) {
    const grants = round.map((each) => reservationOf(peers, each).reply).filter((reply) => reply.kind === 'reserved');
    const highest = (['stamp', 'now'] as const).map((name) => Math.max(...grants.map((grant) => grant[name])));
    check(
      PROPERTIES.requests,
      'the writer is a reservation',
      grants.some(({ reservation }) => reservation === writer),
      writer,
    );
    for (const { request } of round) expect(PROPERTIES.requests, 'The clocks', [request.stamp, request.now], highest);
    const writes = new Set(round.flatMap(({ request }) => request.offsets)).size;
    expect(
      PROPERTIES.requests,
      'The counted writes',
      sum(round, ({ request }) => request.counted),
      writes,
    );
  }
}

/** Returns what an exchange with a coordinator means for one of its operations. */
function resultIn({ reply }: Exchange, { kind }: Operation, index: number): Result {
  if (reply.kind === 'batch') return reply.results[index] as Result;
  if (reply.kind === 'failed') return reply;
  return failed(reply.kind === 'no-reply' && kind !== 'get' ? UNKNOWN : UNAVAILABLE);
}
