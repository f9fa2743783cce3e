/** The size of requests, and the order of the calls of one turn while all members are healthy. */

import type { Operation } from '@troupe/dht';
import { RETRY_BATCH_LENGTH_MAX } from '../../../../packages/protocols/dht/src/core/client/client.ts';
import { BATCH_BYTES_MAX, BATCH_LENGTH_MAX } from '../../../../packages/protocols/dht/src/core/messages/call.ts';
import { demandOf } from '../reference/quorums.ts';
import { check, expect, sum } from '../run.ts';
import { indexIn } from './evidence.ts';
import { type Call, ofKind, type Peers, PROPERTIES } from './peers.ts';

const PROPERTY = PROPERTIES.batching;

const bytesOf = (operations: readonly Operation[]): number =>
  sum(operations, (operation) => operation.key.length + (operation.kind === 'put' ? operation.value.length : 0));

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
  const { ring, settings, log } = peers;
  const operations = calls.map(({ operation }) => operation);
  if (operations.some((operation) => demandOf(ring, settings, operation).isExcessive)) return;
  const writes = operations.filter(({ kind }) => kind !== 'get');
  const batches = ofKind(log, 'batch');
  for (const { operation, outcomes } of calls)
    check(PROPERTY, 'a call succeeds', outcomes[0]?.result.kind !== 'failed', [operation, outcomes]);
  for (const { operations: sent } of batches.map(({ request }) => request))
    check(
      PROPERTY,
      'a batch is bounded',
      sent.length <= BATCH_LENGTH_MAX.value && bytesOf(sent.slice(0, -1)) < BATCH_BYTES_MAX.value,
      sent,
    );
  for (const sent of Map.groupBy(batches, ({ member }) => member).values()) {
    const inOrder = operations.filter((operation) => sent.some((each) => indexIn(each, operation) >= 0));
    expect(
      PROPERTY,
      'The order of the operations',
      sent.flatMap(({ request }) => request.operations),
      inOrder,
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
