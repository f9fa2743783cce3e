/**
 * Finds the refs of a group's members by their names, `group/id`. A ref keeps working after its node restarts, and a
 * restarted member looks up the others again.
 */

import type { NodeId } from '@troupe/protocol';
import type { Context } from '../api/context.ts';
import type { Timer } from '../kernel/timers.ts';
import { Names } from '../naming/names.ts';
import type { Ref } from '../send/ref.ts';

/** The milliseconds until a failed lookup is retried. The delay grows up to `RETRY_MAX`. */
const RETRY = 10;
const RETRY_GROWTH = 1.25;
const RETRY_MAX = 1_000;
/** The most ids that are looked up concurrently on demand. Messages to further unknown ids are lost. */
const SEARCHES_MAX = 1_024;

/** Returns the actor name of a group member: `group/id`. */
export const memberName = (group: string, id: NodeId): string => `${group}/${id}`;

/** Returns the members of a group among some refs, by id. The later of two refs with the same name wins. */
export function membersAmong<R extends { readonly name?: string | undefined }>(
  group: string,
  refs: readonly R[],
): Map<NodeId, R> {
  const prefix = memberName(group, '' as NodeId);
  const members = refs.filter(({ name }) => name?.startsWith(prefix));
  return new Map(members.map((ref) => [ref.name?.slice(prefix.length) as NodeId, ref]));
}

/** How a member finds its peers: `PeerTable` within a process, `ClusterPeers` across processes. */
export interface Peers extends Pick<PeerTable, 'findAll' | 'find' | 'firstLookup' | 'forget' | 'close'> {
  readonly refs: ReadonlyMap<NodeId, Ref<unknown>>;
}

/** The search for a member that has not been found yet. */
interface Search {
  readonly found: () => void;
  /** The timer for the next lookup. Undefined while a lookup is in progress. */
  timer: Timer | undefined;
  /** The delay of `timer`. */
  wait: number;
  /** Undefined after the first lookup has finished. */
  firstLookup: Promise<void> | undefined;
}

export class PeerTable {
  private readonly ctx: Context;
  private readonly group: string;
  readonly refs: Map<NodeId, Ref<unknown>>;
  private readonly searches = new Map<NodeId, Search>();
  /** If this is set, the actor monitors the members that it finds. */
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

  /** Calls `found` once, when all members have been found. It may be called outside any handler. */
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

  /** Returns a member's ref. If it is unknown, starts a lookup and returns undefined. */
  find(id: NodeId): Ref<unknown> | undefined {
    const ref = this.refs.get(id);
    if (ref === undefined) this.searchNow(id);
    return ref;
  }

  /** Returns a promise for the first lookup of a member, while that is in progress. */
  firstLookup(id: NodeId): Promise<void> | undefined {
    return this.searches.get(id)?.firstLookup;
  }

  /** Forgets a member that stopped permanently, and immediately starts looking for a replacement with the same name. */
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
      void this.lookUp(id, search, RETRY);
    }
  }

  private search(id: NodeId, found: () => void): void {
    const search: Search = { found, timer: undefined, wait: RETRY, firstLookup: undefined };
    this.searches.set(id, search);
    search.firstLookup = this.lookUp(id, search, RETRY);
  }

  private lookUp(id: NodeId, search: Search, wait: number): Promise<void> {
    search.timer = undefined;
    search.wait = wait;
    const again = () => {
      search.firstLookup = undefined;
      if (this.isClosed) return;
      const next = Math.min(RETRY_GROWTH * wait, RETRY_MAX);
      search.timer = this.ctx.cell.kernel.timers.after(wait, () => void this.lookUp(id, search, next));
    };
    const { kernel } = this.ctx.cell;
    const { nodes } = kernel;
    const lives = nodes.all.map((_, node) => nodes.life(node));
    // Bypass `ctx.whereis`, so that the lookup does not make the actor count as suspended in a snapshot.
    return kernel
      .use(Names)
      .find(memberName(this.group, id), false)
      .then((ref) => {
        // Discard the result if the member's node restarted during the lookup. A monitor would watch the new incarnation,
        // and the end of the old one would never be reported.
        if (ref === undefined || nodes.life(ref.nodeIndex) !== lives[ref.nodeIndex]) {
          // The member may have run and sent messages without ever being found.
          this.ended?.(id);
          again();
        } else if (!this.isClosed) {
          this.searches.delete(id);
          this.refs.set(id, ref as unknown as Ref<unknown>);
          if (this.ended !== undefined) this.ctx.monitor(ref as unknown as Ref<unknown>);
          search.found();
        }
        // The lookup failed, perhaps because the node that holds the names is starting. Retry.
      }, again);
  }
}
