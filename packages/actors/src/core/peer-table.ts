/**
 * The refs of a group's members, found by their names: `group/id`. A ref to a named actor goes on working after its
 * node was restarted, and a member that starts again finds the others anew.
 */

import type { NodeId } from '@troupe/protocol';
import type { Context } from '../context.ts';
import type { Ref } from '../ref.ts';
import type { Timer } from '../timers.ts';

/** Milliseconds until a member that was not found is looked for again; each time more, up to a bound. */
const RETRY = 10;
const RETRY_GROWTH = 1.25;
const RETRY_MAX = 1_000;
/** Ids that may be looked for at once, besides the group's own. A core that names more loses what it sends to them. */
const SEARCHES_MAX = 1_024;

export const memberName = (group: string, id: NodeId): string => `${group}/${id}`;

/** A look for a member that has not been found yet. */
interface Search {
  readonly found: () => void;
  /** Until the next look; undefined while one is under way. */
  timer: Timer | undefined;
  /** What `timer` was set to. */
  wait: number;
  /** Undefined once it is over. */
  firstLook: Promise<void> | undefined;
}

export class PeerTable {
  private readonly ctx: Context;
  private readonly group: string;
  readonly refs: Map<NodeId, Ref<unknown>>;
  private readonly searches = new Map<NodeId, Search>();
  /** Where there is somebody to be told, those that are found are monitored, by the actor whose context this is. */
  private readonly ended: ((id: NodeId) => void) | undefined;
  private isClosed = false;

  constructor(
    ctx: Context,
    group: string,
    self: NodeId,
    ended?: (id: NodeId) => void,
    known?: ReadonlyMap<NodeId, Ref<unknown>>,
  ) {
    this.ctx = ctx;
    this.group = group;
    this.ended = ended;
    this.refs = new Map(known).set(self, ctx.self as Ref<unknown>);
  }

  /** Calls back once, from outside any handler, when all have been found. */
  findAll(ids: readonly NodeId[], found: () => void): void {
    const missing = ids.filter((id) => !this.refs.has(id));
    let left = missing.length;
    if (left === 0) {
      found();
      return;
    }
    for (const id of missing) {
      this.search(id, () => {
        left--;
        if (left === 0) found();
      });
    }
  }

  /** The ref of a member; where it is not known, undefined, and it is looked for, at once. */
  find(id: NodeId): Ref<unknown> | undefined {
    const ref = this.refs.get(id);
    if (ref === undefined) this.searchNow(id);
    return ref;
  }

  /** Of one that is not known, and may well be there: it ends when that has been found out. */
  firstLook(id: NodeId): Promise<void> | undefined {
    return this.searches.get(id)?.firstLook;
  }

  /** It has stopped for good. Another that comes under its name is looked for from now on, not only once it is sent to. */
  forget(gone: Ref<unknown>): void {
    for (const [id, ref] of this.refs) {
      if (ref !== gone) continue;
      this.refs.delete(id);
      this.searchNow(id);
      return this.ended?.(id);
    }
  }

  close(): void {
    this.isClosed = true;
    for (const { timer } of this.searches.values()) this.ctx.cell.kernel.timers.cancel(timer);
    this.searches.clear();
  }

  private searchNow(id: NodeId): void {
    const search = this.searches.get(id);
    if (search === undefined) {
      if (this.searches.size < SEARCHES_MAX) this.search(id, () => {});
    } else if (search.wait > RETRY && search.timer !== undefined) {
      this.ctx.cell.kernel.timers.cancel(search.timer);
      void this.look(id, search, RETRY);
    }
  }

  private search(id: NodeId, found: () => void): void {
    const search: Search = { found, timer: undefined, wait: RETRY, firstLook: undefined };
    this.searches.set(id, search);
    search.firstLook = this.look(id, search, RETRY);
  }

  private look(id: NodeId, search: Search, wait: number): Promise<void> {
    search.timer = undefined;
    search.wait = wait;
    const again = () => {
      search.firstLook = undefined;
      if (this.isClosed) return;
      const next = Math.min(RETRY_GROWTH * wait, RETRY_MAX);
      search.timer = this.ctx.cell.kernel.timers.after(wait, () => void this.look(id, search, next));
    };
    const { names, nodes } = this.ctx.cell.kernel;
    const lives = nodes.all.map((_, node) => nodes.life(node));
    // Not the context's: what a core looks for is nothing that a snapshot has to wait for.
    return names.find(memberName(this.group, id), false).then((ref) => {
      // 1. It is found, and its node ends; 2. the news of that, and of the node's next life, overtakes the answer; 3. a monitor would
      // watch whoever comes in its place, and its end would never be told.
      if (ref === undefined || nodes.life(ref.nodeIndex) !== lives[ref.nodeIndex]) {
        // It may have been there, and said something, without having been found.
        this.ended?.(id);
        again();
      } else if (!this.isClosed) {
        this.searches.delete(id);
        this.refs.set(id, ref as unknown as Ref<unknown>);
        if (this.ended !== undefined) this.ctx.monitor(ref as unknown as Ref<unknown>);
        search.found();
      }
      // The node that keeps the names may be on its way up: asked again.
    }, again);
  }
}
