/** The rows that an entity's next save adds to the staging table. */

import { stagedRow } from '../data/staged-message.ts';
import { channelOf, namespaceOf, partOf } from '../namespaces.ts';
import { splitId } from '../routing/placement.ts';
import { type NewStagedRow, StagingLink } from '../store/postgres-staging.ts';
import type { Outgoing } from './outgoing.ts';
import type { Receiver, Sender } from './parties.ts';

/** Whether a tell becomes a row, because it is new work for a queue or a run on PostgreSQL. */
export function isStaged({ kernel }: Sender | Receiver, from: string, to: string): boolean {
  const namespace = namespaceOf(to);
  if (namespace === 'entity' || namespace === namespaceOf(from)) return false;
  return partOf(kernel, StagingLink, namespace).target?.hasIntake === true;
}

export function untilTaken(kernel: Sender['kernel'], to: string, timeout: number): Promise<unknown> | undefined {
  if (partOf(kernel, StagingLink, namespaceOf(to)).target === undefined) return undefined;
  const { type, key } = splitId(to);
  const request = { op: 'entity-staging', method: 'untilTaken', args: [type, key, timeout] } as const;
  return channelOf<typeof request>(kernel, namespaceOf(to)).call(0, request);
}

export class StagedTells {
  readonly rows: NewStagedRow[] = [];
  bytes = 0;

  add(entity: Sender | Receiver, to: string, message: Pick<Outgoing, 'kind' | 'payload' | 'context'>): void {
    const tell = { ...splitId(to), kind: message.kind, payload: entity.decode(message.payload) };
    const row = stagedRow(entity.kernel, tell, message.context, `${entity.epoch}.${entity.surroundings.nextSerial()}`);
    this.rows.push(row);
    this.bytes += row[1].length + row[2].length;
  }
}
