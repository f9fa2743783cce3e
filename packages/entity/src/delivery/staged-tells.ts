/** The rows that an entity's next save adds to the staging table. */

import { clusterSupports } from '@troupe/actors/internal';
import { stagedRow } from '../data/staged-message.ts';
import { namespaceOf, partOf } from '../namespaces.ts';
import { splitId } from '../routing/placement.ts';
import { type NewStagedRow, StagingLink } from '../store/postgres-staging.ts';
import type { Outgoing } from './outgoing.ts';
import type { Receiver, Sender } from './parties.ts';

/** Whether a tell is new work for a queue or a run on PostgreSQL. Release 0.4 has no way for a run to take a row. */
export function isStaged({ kernel }: Sender | Receiver, from: string, to: string): boolean {
  const namespace = namespaceOf(to);
  if (namespace === 'entity' || namespace === namespaceOf(from)) return false;
  if (partOf(kernel, StagingLink, namespace).target?.hasIntake !== true) return false;
  return namespace === 'queue' || clusterSupports(kernel, '0.5');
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
