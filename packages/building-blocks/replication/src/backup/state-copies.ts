/**
 * The member's side of a backup. A copy begins with a linearizable query, is serialized a little with each later query,
 * and is then read in pages. Commands are applied in between, and the member's thread is never blocked for long.
 */
import type { Ticks } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { PAGE_BYTES } from '@troupe/service-kit';
import { type Applying, chunkAt, plainToBytes } from '@troupe/state-machine';
import { asCoreData, type Page, pagedBytes, type ScanQueue, type SnapshotBytes } from '@troupe/state-machine/internal';

/** A query about a copy of a member's state. `index` is the position at which the copy began. */
export type CopyQuery =
  /** With `hasTail`, the member also records the commands that it applies until `copy-seal`. */
  | { readonly kind: 'copy-begin'; readonly id: string; readonly hasTail: boolean }
  | { readonly kind: 'copy-seal'; readonly id: string; readonly index: number }
  | {
      readonly kind: 'copy-page';
      readonly id: string;
      readonly index: number;
      readonly part: 'state' | 'tail';
      readonly offset: number;
      /** Asks for the size of the part. */
      readonly wantsSize?: boolean;
    }
  | { readonly kind: 'copy-end'; readonly id: string };

/** The answer to a `CopyQuery`. */
export type CopyAnswer =
  | { readonly kind: 'copy-position'; readonly index: number; readonly time: Ticks }
  /** A page is empty, and not the last, while the state is being serialized. */
  | { readonly kind: 'copy-page'; readonly data: Uint8Array; readonly isLast: boolean; readonly size?: number }
  /** The member does not have the copy, for example because it has restarted. */
  | { readonly kind: 'copy-lost' };

type Serializer = Generator<void, readonly Page[], void>;

interface Copy {
  readonly id: string;
  readonly index: number;
  readonly serializer: Serializer;
  /** Undefined until the serializer has ended. */
  state: SnapshotBytes | undefined;
  /** The commands after the state, while they are being recorded. */
  recorded: (readonly [command: unknown, at: Applying])[] | undefined;
  tail: Uint8Array;
  usedAt: number;
}

/** Beginning a further copy drops the oldest. */
const COPIES_MAX = 4;
/** A copy whose backup was killed is dropped after this much log time. */
const IDLE_TICKS_MAX = 120_000;
const STEPS_PER_QUERY = threshold('replication.state-copies.stepsPerQuery', 8, [1]);
const KINDS: readonly unknown[] = ['copy-begin', 'copy-seal', 'copy-page', 'copy-end'];
const LOST: CopyAnswer = { kind: 'copy-lost' };

/** Returns whether a query is about a copy. */
export const isCopyQuery = (query: { readonly kind: string }): query is CopyQuery => KINDS.includes(query.kind);

/** The copies that one member is serving. */
export class StateCopies {
  readonly #scans: ScanQueue | undefined;
  #copies: Copy[] = [];

  /** @param scans the queue in which the copies are serialized */
  constructor(scans?: ScanQueue) {
    this.#scans = scans;
  }

  /** Call it for every command that the member applies. */
  record(command: unknown, { index, time }: Applying): void {
    for (const copy of this.#copies) {
      copy.recorded?.push([command, { index, time }]);
      if (time - copy.usedAt > IDLE_TICKS_MAX) this.#drop((each) => each === copy);
    }
  }

  /** @internal Whether all copies have been serialized. */
  get isComplete(): boolean {
    return this.#copies.every(({ state }) => state !== undefined);
  }

  /** @internal Serializes all copies, so that no page is empty. A copy whose serializer throws is lost. */
  *complete(): Generator<void, void, void> {
    for (const copy of this.#copies) {
      try {
        while ((copy.state ??= advance(copy.serializer)) === undefined) yield;
      } catch {
        this.#drop((each) => each === copy);
      }
    }
  }

  /** @param serialize returns a generator whose first step fixes the state that it serializes */
  answer(
    query: CopyQuery,
    at: { readonly index: number; readonly time: Ticks },
    serialize: () => Serializer,
  ): CopyAnswer {
    const { id } = query;
    const position = { kind: 'copy-position', index: at.index, time: at.time } as const;
    if (query.kind === 'copy-end') {
      this.#drop((copy) => copy.id === id);
      return LOST;
    }
    if (query.kind === 'copy-begin') {
      const serializer = this.#scans?.run(serialize()) ?? serialize();
      const recorded = query.hasTail ? [] : undefined;
      this.#copies.push({
        id,
        index: at.index,
        serializer,
        state: advance(serializer),
        recorded,
        tail: new Uint8Array(),
        usedAt: at.time,
      });
      const oldest = this.#copies.at(-1 - COPIES_MAX);
      this.#drop((copy) => copy === oldest);
      return position;
    }
    const copy = this.#copies.find((each) => each.id === id && each.index === query.index);
    if (copy === undefined) return LOST;
    copy.usedAt = at.time;
    if (query.kind === 'copy-seal') {
      if (copy.recorded !== undefined) copy.tail = plainToBytes(copy.recorded);
      copy.recorded = undefined;
      return position;
    }
    if (query.part === 'tail') return pageOf(copy.tail, query);
    for (let count = 0; count < STEPS_PER_QUERY.value; count++) copy.state ??= advance(copy.serializer);
    return copy.state ? pageOf(copy.state, query) : { kind: 'copy-page', data: new Uint8Array(), isLast: false };
  }

  #drop(isDropped: (copy: Copy) => boolean): void {
    for (const copy of this.#copies.filter(isDropped)) copy.serializer.return([]);
    this.#copies = this.#copies.filter((copy) => !isDropped(copy));
  }
}

function advance(serializer: Serializer): SnapshotBytes | undefined {
  const step = serializer.next();
  return step.done === true ? pagedBytes(step.value) : undefined;
}

function pageOf(part: SnapshotBytes, { offset, wantsSize }: Extract<CopyQuery, { kind: 'copy-page' }>): CopyAnswer {
  const data = chunkAt(asCoreData(part), offset, PAGE_BYTES);
  return {
    kind: 'copy-page',
    data,
    isLast: offset + PAGE_BYTES >= part.length,
    ...(wantsSize && { size: part.length }),
  };
}
