/**
 * The main node's record of the data rings between workers, so that a ring is accounted for even if both ends die.
 *
 * While one end is alive, that end settles the ring and reports it. A surviving writer counts the unread messages, or
 * keeps the ring for the reader's next incarnation. A surviving reader reads all that was published. If both ends die
 * first, the registry counts the messages as lost or, with redelivery, hands the ring to the reader's next incarnation.
 */

import { type RingMemory, readLedger } from '../ring/index.ts';

/** A writer's report that it created a ring, or offered one to the reader's next incarnation. */
export interface RingNotice {
  readonly id: string;
  /** The reader's node index. `life` is its incarnation. */
  readonly node: number;
  readonly life: number;
  readonly memory: RingMemory;
}

export interface RingReports {
  made(notice: RingNotice): void;
  /** Reports that the ring holds no more messages to deliver or to count as lost. */
  settled(id: string): void;
}

/** A ring from a dead writer, to be handed to the reader's next incarnation. */
export interface OrphanedRing {
  readonly id: string;
  readonly from: number;
  readonly memory: RingMemory;
}

interface Ring {
  readonly id: string;
  readonly from: number;
  readonly memory: RingMemory;
  to: number;
  toLife: number;
  isWriterDead: boolean;
}

/** The limit on unsettled rings per writer. There is one per reader incarnation, so only a faulty node reaches it. */
const RINGS_MAX = 4_096;

interface NodeState {
  life: number;
  isAlive: boolean;
}

export class RingRegistry {
  private readonly rings = new Map<string, Ring>();
  private readonly nodes = new Map<number, NodeState>();

  /** Records the start of a node's incarnation. */
  begins(node: number, life: number): void {
    this.nodes.set(node, { life, isAlive: true });
  }

  made(from: number, { id, node, life, memory }: RingNotice): void {
    const known = this.rings.get(id);
    if (known === undefined && this.ringsOf(from) >= RINGS_MAX) return;
    if (known === undefined) this.rings.set(id, { id, from, memory, to: node, toLife: life, isWriterDead: false });
    else {
      known.to = node;
      known.toLife = life;
    }
  }

  /** Forgets a ring. Only its writer or reader may settle it. */
  settled(by: number, id: string): void {
    const ring = this.rings.get(id);
    if (ring?.from === by || ring?.to === by) this.rings.delete(id);
  }

  /** Records a node's exit. @returns the number of messages lost in rings whose ends are now both dead. */
  ended(node: number): number {
    const state = this.nodes.get(node);
    if (state !== undefined) state.isAlive = false;
    let lost = 0;
    for (const ring of this.rings.values()) {
      if (ring.from === node) ring.isWriterDead = true;
      if (!this.isOrphaned(ring) || redelivers(ring)) continue;
      this.rings.delete(ring.id);
      lost += readLedger(ring.memory).messages;
    }
    return lost;
  }

  /** Returns the orphaned redelivery rings for a node, and assigns them to its current incarnation. */
  orphanedRings(node: number): OrphanedRing[] {
    const life = this.nodes.get(node)?.life ?? 0;
    const found: OrphanedRing[] = [];
    for (const ring of this.rings.values()) {
      if (ring.to !== node || !this.isOrphaned(ring) || !redelivers(ring)) continue;
      ring.toLife = life;
      found.push({ id: ring.id, from: ring.from, memory: ring.memory });
    }
    return found;
  }

  private ringsOf(node: number): number {
    let count = 0;
    for (const { from } of this.rings.values()) if (from === node) count++;
    return count;
  }

  /** Whether the ring is orphaned: its writer is dead, and so is the incarnation that was reading it. */
  private isOrphaned(ring: Ring): boolean {
    const reader = this.nodes.get(ring.to);
    return ring.isWriterDead && (reader === undefined || !reader.isAlive || reader.life !== ring.toLife);
  }
}

const redelivers = ({ memory }: Ring): boolean => memory.spill !== undefined;
