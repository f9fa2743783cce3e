/** The size of requests, and the cost and order of the calls of one turn while all members are healthy. */

import type { Operation } from '@troupe/dht';
import { RETRY_BATCH_LENGTH_MAX } from '../../../../packages/dht/src/core/client/client.ts';
import { PIPELINE_BYTES_MAX, ROUNDS_MAX } from '../../../../packages/dht/src/core/client/direct-path.ts';
import { BATCH_BYTES_MAX, BATCH_LENGTH_MAX } from '../../../../packages/dht/src/core/messages/call.ts';
import { demandOf } from '../reference/quorums.ts';
import { check, expect, sum } from '../run.ts';
import { indexIn } from './evidence.ts';
import { type Call, HEALTHY_LATENCY, ofKind, type Peers, PROPERTIES } from './peers.ts';

const PROPERTY = PROPERTIES.batching;

const bytesOf = (operations: readonly Operation[]): number =>
  sum(operations, (operation) => operation.key.length + (operation.kind === 'put' ? operation.value.length : 0));

function batchesOf(operations: readonly Operation[]): Operation[][] {
  const batches: Operation[][] = [];
  for (const operation of operations) {
    const last = batches.at(-1);
    if (last && last.length < BATCH_LENGTH_MAX.value && bytesOf(last) < BATCH_BYTES_MAX.value) last.push(operation);
    else batches.push([operation]);
  }
  return batches;
}

/** A batch may have failed because its reply was too large, so it is retried in smaller parts. */
export function checkRetrySizes({ log, options }: Peers): void {
  if (options.partitionStrategy === 'wait') return;
  const sent = new Set<Operation>();
  for (const { operations } of ofKind(log, 'batch').map(({ request }) => request)) {
    const isRetry = operations.every((operation) => sent.has(operation));
    check(
      PROPERTY,
      'a retried batch is small',
      !isRetry || operations.length <= RETRY_BATCH_LENGTH_MAX.value,
      operations,
    );
    for (const operation of operations) sent.add(operation);
  }
}

export function checkHealthyTurn(peers: Peers, calls: readonly Call[]): void {
  const { ring, settings, host, log } = peers;
  const operations = calls.map(({ operation }) => operation);
  if (operations.some((operation) => demandOf(ring, settings, operation).isExcessive)) return;
  const direct = host.direct === undefined ? [] : operations;
  let writes = direct.filter(({ kind }) => kind !== 'get' && ring.layout.conflicts !== 'siblings');
  // Only a coordinator keeps the order of a key's writes across batches.
  if (writes.length > BATCH_LENGTH_MAX.value || bytesOf(writes) >= BATCH_BYTES_MAX.value)
    writes = writes.filter((write) => !operations.some((other) => other !== write && other.key === write.key));
  const roundTrips = new Map([
    ...pipelined(
      direct.filter(({ kind }) => kind === 'get'),
      1,
    ),
    ...pipelined(writes, 2),
  ]);
  const batches = ofKind(log, 'batch');
  for (const { operation, startedAt, outcomes } of calls) {
    expect(
      PROPERTY,
      'The end of a call',
      outcomes[0]?.at,
      startedAt + HEALTHY_LATENCY * (roundTrips.get(operation) ?? 1),
    );
    expect(
      PROPERTY,
      'Whether a member coordinates',
      batches.some((each) => indexIn(each, operation) >= 0),
      !roundTrips.has(operation),
    );
  }
  for (const sent of Map.groupBy(batches, ({ member }) => member).values()) {
    const inOrder = operations.filter((operation) => sent.some((each) => indexIn(each, operation) >= 0));
    expect(
      PROPERTY,
      'The batches',
      sent.map(({ request }) => request.operations),
      batchesOf(inOrder),
    );
  }
  for (const store of ofKind(log, 'store')) {
    const offsets = writes.flatMap((write) => store.request.offsets[indexIn(store, write)] ?? []);
    check(
      PROPERTY,
      'later writes have higher stamps',
      offsets.every((offset, i) => offset > (offsets[i - 1] ?? -1)),
      offsets,
    );
  }
}

/** Returns the number of round trips after which each operation ends. */
function* pipelined(operations: readonly Operation[], roundTrips: number): Generator<[Operation, number]> {
  const inFlight: { readonly bytes: number; readonly end: number }[] = [];
  let start = 0;
  for (const batch of batchesOf(operations)) {
    while (inFlight.length >= ROUNDS_MAX.value || sum(inFlight, ({ bytes }) => bytes) >= PIPELINE_BYTES_MAX.value)
      start = inFlight.shift()?.end as number;
    inFlight.push({ bytes: bytesOf(batch), end: start + roundTrips });
    for (const operation of batch) yield [operation, start + roundTrips];
  }
}
