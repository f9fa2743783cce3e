/**
 * Finds the members of a group that runs across processes. Names are local to a process, so members register with the
 * receptionist, which spans the cluster. Its list also serves as the failure detector: a member leaves the list when it
 * stops or its process is declared down, and a restarted process appears with a new ref.
 */

import type { NodeId } from '@troupe/protocol';
import type { Context } from '../api/context.ts';
import { Receptionist } from '../naming/receptionist.ts';
import type { Ref } from '../send/ref.ts';
import { membersAmong, type Peers } from './peer-table.ts';

/** @internal Members that get no messages until a local actor allows it. */
export interface HeldPeers {
  readonly ids: readonly NodeId[];
  readonly gate: Ref<{ isOpen(peer: { readonly id: NodeId; readonly attempts: number }): boolean }>;
}

/** The time between two requests to the gate about a listed member. @units milliseconds */
const GATE_INTERVAL = 50;

export class ClusterPeers implements Peers {
  refs: ReadonlyMap<NodeId, Ref<unknown>>;
  private readonly ctx: Context;
  private readonly unwatch: () => void;
  private listed: ReadonlyMap<NodeId, Ref<unknown>> = new Map();
  /** For each held member, whether the gate is being asked about it. */
  private readonly held: Map<NodeId, boolean>;
  /** The pending call of `findAll`. */
  private awaited: { readonly ids: readonly NodeId[]; readonly found: () => void } | undefined = undefined;

  /** @param ended called when a member that had been found is gone or has been replaced */
  constructor(ctx: Context, group: string, self: NodeId, key: string, ended?: (id: NodeId) => void, held?: HeldPeers) {
    this.ctx = ctx;
    this.held = new Map(held?.ids.map((id) => [id, false]));
    const own = ctx.self as Ref<unknown>;
    this.refs = new Map([[self, own]]);
    this.unwatch = ctx.cell.kernel.use(Receptionist).watch(key, (listed) => {
      const before = this.refs;
      this.listed = membersAmong(group, listed as unknown as Ref<unknown>[]).set(self, own);
      this.updateRefs();
      for (const [id, isAsking] of this.held) if (!isAsking) void this.awaitGate(held as HeldPeers, id);
      for (const [id, ref] of before) if (this.refs.get(id) !== ref) ended?.(id);
      this.checkAwaited();
    });
  }

  findAll(ids: readonly NodeId[], found: () => void): void {
    this.awaited = { ids, found };
    this.checkAwaited();
  }

  find(id: NodeId): Ref<unknown> | undefined {
    return this.refs.get(id);
  }

  /** There are no lookups, so messages to a member that is not listed are lost. */
  firstLookup(): undefined {
    return undefined;
  }

  forget(): void {}

  close(): void {
    this.unwatch();
    this.listed = new Map();
  }

  private updateRefs(): void {
    this.refs = new Map([...this.listed].filter(([id]) => !this.held.has(id)));
  }

  private async awaitGate({ gate }: HeldPeers, id: NodeId): Promise<void> {
    const { current, timers } = this.ctx.cell.kernel;
    this.held.set(id, true);
    for (let attempts = 0; this.listed.has(id); attempts++) {
      // Outside the actor, the ask does not make it count as suspended in a snapshot.
      const isOpen = await current.as(undefined, () => gate.ask.isOpen({ id, attempts })).catch(() => false);
      if (isOpen && this.listed.has(id)) {
        this.held.delete(id);
        this.updateRefs();
        return this.checkAwaited();
      }
      await new Promise<void>((resolve) => timers.after(GATE_INTERVAL, resolve));
    }
    this.held.set(id, false);
  }

  private checkAwaited(): void {
    const { awaited } = this;
    if (awaited?.ids.every((id) => this.refs.has(id)) !== true) return;
    this.awaited = undefined;
    awaited.found();
  }
}
