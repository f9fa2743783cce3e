/** Orders the entities that have a reminder, by shard. The cost of a query does not depend on how many there are. */

import { type Scheduled, TimeHeap } from '@troupe/protocol';
import type { DueEntity } from './entity-store.ts';
import { entriesBetween, setOrdered } from './ordered-map.ts';

/** The earliest entity of a shard that a query has not taken yet, and the later ones. */
interface Cursor extends Scheduled {
  readonly entity: DueEntity;
  readonly rest: Iterator<readonly [string, DueEntity], void>;
}

export class DueIndex {
  private readonly shards = new Map<number, Map<string, DueEntity>>();

  add(shard: number, entity: DueEntity): void {
    const entities = this.shards.getOrInsertComputed(shard, () => new Map<string, DueEntity>());
    setOrdered(entities, sortKey(entity), entity);
  }

  delete(shard: number, entity: DueEntity): void {
    const entities = this.shards.get(shard);
    if (entities === undefined) return;
    setOrdered(entities, sortKey(entity), undefined);
    if (entities.size === 0) this.shards.delete(shard);
  }

  due(shards: readonly number[], until: number, limit: number): DueEntity[] {
    const cursors = new TimeHeap<Cursor>();
    const advance = (rest: Cursor['rest']): void => {
      const entity = rest.next().value?.[1];
      if (entity !== undefined && entity.dueAt <= until)
        cursors.add(entity.dueAt, { entity, rest, at: 0, order: 0, heapIndex: -1 });
    };
    for (const shard of new Set(shards)) if (this.shards.has(shard)) advance(entriesBetween(this.shards.get(shard)));
    const due: DueEntity[] = [];
    while (due.length < limit && cursors.size > 0) {
      const { entity, rest } = cursors.take() as Cursor;
      due.push(entity);
      advance(rest);
    }
    return due;
  }
}

function sortKey({ type, key, dueAt }: DueEntity): string {
  const time = Math.min(Math.max(0, Math.floor(dueAt)), Number.MAX_SAFE_INTEGER);
  return `${time.toString(36).padStart(11, '0')}${type}/${key}`;
}
