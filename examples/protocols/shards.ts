/**
 * A linearizable store whose shards move between two replicated tables. The owner releases a shard before the other
 * table installs it. If a crash interrupts a move, the next call for that shard finishes it.
 */
import { Refusal } from 'troupe';
import { defineProtocol, type PartCalls, protocol, replicated, type Waiting } from 'troupe/compose';

export type Put = { key: string; value: unknown };
export type Shard = { index: number; moves: number; isOwned: boolean; data: Map<string, unknown> };

const SHARDS = 8;
export const shardOf = (shards: Shard[], key: string) =>
  shards[[...key].reduce((sum, letter) => sum + letter.charCodeAt(0), 0) % SHARDS] as Shard;

function owned(shards: Shard[], key: string): Shard {
  const shard = shardOf(shards, key);
  if (!shard.isOwned) throw new Refusal('The shard has moved.');
  return shard;
}

export const table = (side: number) =>
  replicated({
    init: (): Shard[] =>
      Array.from({ length: SHARDS }, (_, index) => ({ index, moves: 0, isOwned: index % 2 === side, data: new Map() })),
    on: {
      put: (shards, { key, value }: Put) => void owned(shards, key).data.set(key, value),
      release(shards, key: string) {
        const shard = owned(shards, key);
        return Object.assign(shard, { isOwned: false, moves: shard.moves + 1 });
      },
      install(shards, shard: Shard) {
        if (shard.moves > (shards[shard.index] as Shard).moves) shards[shard.index] = { ...shard, isOwned: true };
      },
    },
    reads: { get: (shards, key: string) => owned(shards, key).data.get(key), shard: shardOf },
  });

const uses = { left: table(0), right: table(1) };
type Tables = PartCalls<typeof uses>;
type Table = Tables['left'];

function* atOwner<T>({ left, right }: Tables, key: string, call: (owner: Table, other: Table) => Waiting<T>) {
  for (let attempt = 0; ; attempt++) {
    const [first, other] = attempt % 2 === 0 ? [left, right] : [right, left];
    try {
      return yield* call(first, other);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      // Both tables have rejected the call. Only a released shard has more moves than the other table's copy.
      if (attempt > 0) yield* other.install(yield* first.shard(key));
    }
  }
}

export const shards = protocol({
  name: 'shards',
  uses,
  on: {
    put: (tables, put: Put) => atOwner(tables, put.key, (owner) => owner.put(put)),
    get: (tables, key: string) => atOwner(tables, key, (owner) => owner.get(key)),
    move: (tables, key: string) =>
      atOwner(tables, key, function* (owner, other) {
        yield* other.install(yield* owner.release(key));
      }),
  },
});

export const Shards = defineProtocol(import.meta, 'Shards', shards);
