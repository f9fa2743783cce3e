/**
 * Checks safety as a run proceeds. Only the correct replicas and the correct clients are observed.
 *
 * The machine is a counter, so a history is linearizable exactly if each write returns its position in the agreed
 * order, and no call returns less than a call that completed before it began.
 */

import type { NodeId } from '@troupe/protocol';
import type { Observer } from '@troupe/sim';
import { decodeNumber, NULL_DIGEST, standInCryptography } from '../core/testing/index.ts';
import { type PbftOperation, verifyEquivocation } from '../index.ts';
import { countIn } from './machine.ts';
import { GROUP, type Report, SAFETY_TICKS, type SimulatedPbft } from './replicas.ts';

export const SAFETY_PROPERTIES = [
  'correct replicas execute the same operation at each index',
  'every operation executes at most once',
  'only operations that a client sent execute',
  'log time never decreases or runs ahead',
  'the history of clients is linearizable',
  'correct replicas commit one batch per view and sequence number',
  'a correct replica never equivocates, even after a restart',
  'only Byzantine replicas are accused',
] as const;

type SafetyProperty = (typeof SAFETY_PROPERTIES)[number];

export interface PbftObserved {
  /** The replicas of the group. */
  nodes: readonly NodeId[];
  readonly byzantine: Set<NodeId>;
  /** The agreed order: the operation, time and result at each index. */
  readonly order: Map<number, { readonly operation: number; readonly time: number; readonly result: number }>;
  readonly indexes: Map<number, number>;
  readonly votes: Map<string, string>;
  /** The views that a correct replica entered after the faults ended. */
  readonly lateViews: Set<number>;
  readonly broken: Map<SafetyProperty, string>;
  readonly reached: Set<string>;
}

export const observer: Observer<SimulatedPbft, PbftObserved> = {
  init: (nodes) => ({
    nodes,
    byzantine: new Set(),
    order: new Map(),
    indexes: new Map(),
    votes: new Map(),
    lateViews: new Set(),
    broken: new Map(),
    reached: new Set(),
  }),
  on(observed, occurrence, now) {
    const { node } = occurrence;
    if (occurrence.kind === 'request' && occurrence.request.kind === 'report')
      return onReport(observed, occurrence.request.report);
    if (observed.byzantine.has(node)) return;
    if (occurrence.kind === 'indication') return onIndication(observed, node, occurrence.indication, now);
    if (occurrence.kind !== 'applied') return;
    const { command, result } = occurrence;
    if (command.kind === 'query') observed.reached.add('read-only query');
    if (command.kind !== 'execute' || result.kind !== 'results') return;
    for (const [i, operation] of command.operations.entries()) {
      if (operation.isQuery) observed.reached.add('ordered query');
      else onExecuted(observed, node, operation, countIn(result.results[i] as Uint8Array), now);
    }
  },
};

function onExecuted(
  { order, indexes, broken }: PbftObserved,
  node: NodeId,
  { index, time, data }: PbftOperation,
  result: number,
  now: number,
): void {
  const operation = decodeNumber(data);
  const agreed = order.getOrInsertComputed(index, () => ({ operation, time, result }));
  if (agreed.operation !== operation || agreed.time !== time || agreed.result !== result) {
    const got = JSON.stringify({ operation, time, result });
    broken.set(
      'correct replicas execute the same operation at each index',
      `${node} has ${got} at ${index}, another ${JSON.stringify(agreed)}`,
    );
  }
  if ((indexes.get(operation) ?? index) !== index) {
    broken.set(
      'every operation executes at most once',
      `${operation} executed at ${indexes.get(operation)} and ${index}`,
    );
  }
  indexes.set(operation, index);
  if (operation % 2 !== 0) broken.set('only operations that a client sent execute', `${node} executed ${operation}`);
  // Each restart may move the log clock ahead by the tolerated skew. A forged time is far beyond that.
  if (time < (order.get(index - 1)?.time ?? 0) || time > now + 10_000) {
    broken.set('log time never decreases or runs ahead', `${node} has time ${time} at index ${index}`);
  }
}

function onIndication(
  observed: PbftObserved,
  node: NodeId,
  indication: SimulatedPbft['Indication'],
  now: number,
): void {
  const { votes, broken, reached, byzantine, nodes } = observed;
  reached.add(indication.kind === 'ignored' ? indication.reason : indication.kind);
  if (indication.kind === 'byzantine') {
    byzantine.add(node);
  } else if (indication.kind === 'correct') {
    observed.nodes = indication.nodes;
  } else if (indication.kind === 'ignored') {
    const { reason, blamed } = indication;
    if (blamed === null || byzantine.has(blamed as NodeId)) return;
    broken.set('only Byzantine replicas are accused', `${node} rejects a message from ${blamed}: ${reason}`);
  } else if (indication.kind === 'view-change-started') {
    if (now > SAFETY_TICKS) observed.lateViews.add(indication.view);
  } else if (indication.kind === 'equivocation-detected') {
    const { proof } = indication;
    verifyEquivocation(proof, { group: GROUP, nodes }, standInCryptography('auditor'));
    if (!byzantine.has(proof.replica))
      broken.set('only Byzantine replicas are accused', `${node} accuses ${proof.replica}`);
  } else if (indication.kind === 'accused') {
    if (!byzantine.has(indication.replica))
      broken.set('only Byzantine replicas are accused', `${node} accuses ${indication.replica}`);
  } else if (indication.kind === 'state-diverged') {
    broken.set(
      'correct replicas execute the same operation at each index',
      `${node} diverged at checkpoint ${indication.sequence}`,
    );
  } else if (indication.kind === 'sent') {
    const { vote, epoch, view, sequence, digest } = indication;
    if (digest === NULL_DIGEST) reached.add('null request');
    const key = `${vote === 'commit' ? vote : node} ${epoch} ${view} ${sequence}`;
    const earlier = votes.get(key) ?? digest;
    votes.set(key, digest);
    if (earlier === digest) return;
    broken.set(
      vote === 'commit'
        ? 'correct replicas commit one batch per view and sequence number'
        : 'a correct replica never equivocates, even after a restart',
      `${node} sent a ${vote} for '${digest}' instead of '${earlier}' at sequence number ${sequence} in view ${view}`,
    );
  }
}

function onReport({ order, broken, reached }: PbftObserved, report: Report): void {
  reached.add(report.kind);
  if (report.kind !== 'completed') return;
  const { operation, result, atLeast } = report;
  const exists = operation === null ? result === 0 || order.has(result) : order.get(result)?.operation === operation;
  if (exists && result >= atLeast) return;
  const call = operation === null ? 'a read' : `operation ${operation}`;
  const why = exists ? `an earlier call requires at least ${atLeast}` : 'no correct replica computed that';
  broken.set('the history of clients is linearizable', `${call} returned ${result}, but ${why}`);
}
