/** Hints leave one chunk at a time. Partitions whose owners are all reachable take turns. */

import { partitionOf, type Replicas } from '@troupe/dht';
import type { NodeId } from '@troupe/protocol';
import { entriesOf } from '../../../../packages/dht/src/core/data/merkle-store.ts';
import type { BodyOf } from '../../../../packages/dht/src/core/messages/messages.ts';
import { among, placed, replicasOf } from '../reference/quorums.ts';
import { allowance, chunksOf, columnsOf, type Row, rowSize, rowsOf, sizeOf } from '../reference/versions.ts';
import { sum } from '../run.ts';
import type { Expected } from './expected.ts';
import { PROPERTIES } from './properties.ts';

const PROPERTY = PROPERTIES.hints;

export class HintRules {
  readonly #member: Expected;
  #inFlight: { id: number; rows: Row[]; waiting: Set<NodeId>; sentAt: number; timeout: number } | undefined;
  #lastPartition = 0;

  constructor(member: Expected) {
    this.#member = member;
  }

  onNewRing(): void {
    this.#inFlight = undefined;
  }

  onTick(): void {
    const { sentAt = 0, timeout = 0, rows = [] } = this.#inFlight ?? {};
    const { now, settings } = this.#member;
    if (
      now >=
      sentAt +
        timeout +
        allowance(
          sum(rows, ([, entry]) => sizeOf(entry)),
          settings.retryTicks,
        )
    )
      this.#sendNext();
  }

  onHandoff(from: NodeId, body: BodyOf<'handoff'>): void {
    const member = this.#member;
    for (const row of rowsOf(body)) member.merge(...row);
    member.acknowledges(PROPERTY, member.message(from, { kind: 'handed-off', id: body.id }));
  }

  onAnswer(from: NodeId, id: number): void {
    const inFlight = this.#inFlight;
    if (inFlight === undefined) return;
    if (inFlight.id === id) inFlight.waiting.delete(from);
    else inFlight.timeout = Math.max(inFlight.timeout, this.#member.settings.timeoutTicks);
    if (inFlight.waiting.size > 0) return;
    for (const row of inFlight.rows) if (this.#member.discard(...row)) this.#member.count('hintsDelivered');
    this.#sendNext();
  }

  #sendNext(): void {
    const member = this.#member;
    const { ring, settings, suspected, now } = member;
    this.#inFlight = undefined;
    const deliverable = [...member.hints].filter((key) => among(replicasOf(ring, key).holders, suspected).length === 0);
    const partitions = deliverable.map((key) => partitionOf(ring.layout, key)).sort((a, b) => a - b);
    const partition = partitions.find((each) => each > this.#lastPartition) ?? partitions[0];
    if (partition === undefined) return;
    const [rows = []] = chunksOf([...entriesOf(member.actual.store, partition)], settings.chunkBytes, rowSize);
    const { holders } = placed(ring)[partition] as Replicas;
    const [id = 0] = holders.map((to) => member.sends(PROPERTY, to, { kind: 'handoff', ...columnsOf(rows) }).id);
    member.mustBeNew(PROPERTY, id);
    this.#lastPartition = partition;
    this.#inFlight = { id, rows, waiting: new Set(holders), sentAt: now, timeout: 3 * settings.retryTicks };
  }
}
