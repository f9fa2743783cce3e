/** The quorums of a client's operations under one ring. Those of operations without options are computed once. */
import type { NodeId } from '@troupe/protocol';
import type { Operation } from '../data/operations.ts';
import { partitionOf } from '../ring/placement.ts';
import type { RingMember } from '../ring/ring.ts';
import { isQuorum, type QuorumContext, quorumOf, readTargets } from '../state/quorum.ts';
import type { Quorum } from '../state/state.ts';

/** The members to ask for one read. The first one sends the value. */
export interface ReadRoute {
  readonly targets: readonly NodeId[];
  /** Whether the replies must wait for the disk. */
  readonly isDurable: boolean;
}

export class Routes {
  readonly context: QuorumContext;
  /** By partition. */
  readonly #writes: (Quorum | undefined)[];
  /** By resting member, and then by partition. */
  readonly #reads: (ReadRoute | undefined)[][] = [];

  constructor(context: QuorumContext) {
    this.context = context;
    this.#writes = new Array(context.state.view.ring.layout.partitions);
  }

  write(operation: Operation): Quorum {
    const partition = partitionOf(this.context.state.view.ring.layout, operation.key);
    if (hasOptions(operation)) return this.#writeQuorum(operation, partition);
    return (this.#writes[partition] ??= this.#writeQuorum(operation, partition));
  }

  /**
   * Leaves out the avoided members if the others suffice. If there are none, it leaves out one resting member, because
   * waking one thread fewer saves CPU time.
   *
   * @param turn selects the resting member
   */
  read(operation: Operation, avoided: readonly NodeId[], turn: number): ReadRoute {
    const { layout, members } = this.context.state.view.ring;
    const partition = partitionOf(layout, operation.key);
    if (avoided.length > 0) return this.#route(operation, partition, avoided);
    const resting = turn % members.length;
    const cache = hasOptions(operation) ? undefined : (this.#reads[resting] ??= new Array(layout.partitions));
    const route = cache?.[partition] ?? this.#route(operation, partition, [(members[resting] as RingMember).id]);
    if (cache !== undefined) cache[partition] = route;
    return route;
  }

  /** A fallback gets no direct write. If it acknowledges in the same round, it has stored only other keys. */
  #writeQuorum(operation: Operation, partition: number): Quorum {
    return { ...quorumOf(this.context, operation, partition), fallbacks: [] };
  }

  #route(operation: Operation, partition: number, skipped: readonly NodeId[]): ReadRoute {
    const { context } = this;
    const quorum = quorumOf(context, operation, partition);
    const preferred = readTargets({ ...context, state: { ...context.state, suspected: skipped } }, quorum);
    const targets = isQuorum(context, quorum, preferred) ? preferred : readTargets(context, quorum);
    return { targets, isDurable: quorum.repair === 'before-reply' };
  }
}

export function hasOptions({ level, n, r, w }: Operation): boolean {
  return level !== undefined || n !== undefined || r !== undefined || w !== undefined;
}
