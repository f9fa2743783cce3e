/** Fetches the writes that a member on disk has missed while it was down, and tells when that is done. */
import type { NodeId } from '@troupe/protocol';
import type { ClientHost } from '@troupe/service-kit';
import type { DhtStatus, SyncReport } from '../index.ts';
import { SYNC_OPTIONS } from './inspect.ts';
import type { MemberRefs } from './member-refs.ts';

/** In milliseconds. */
const RETRY_DELAY = 500;

export class CatchUp {
  readonly #host: ClientHost;
  readonly #refs: MemberRefs;
  readonly #pending = new Map<string, Promise<void>>();

  constructor(host: ClientHost, refs: MemberRefs) {
    this.#host = host;
    this.#refs = refs;
  }

  has(id: string): boolean {
    return this.#pending.has(id);
  }

  /** Resolves when the current members have caught up or stopped. */
  get finished(): Promise<unknown> {
    return Promise.all(this.#pending.values());
  }

  begin(id: string): void {
    if (this.has(id)) return;
    const end = (): void => this.end(id);
    this.#pending.set(id, this.#run(id as NodeId).then(end, end));
  }

  end(id: string): void {
    this.#pending.delete(id);
  }

  /** Each peer must have been compared once. */
  async #run(id: NodeId): Promise<void> {
    for (let left: readonly NodeId[] | undefined; ; await this.#host.sleep(RETRY_DELAY)) {
      const missed = await this.#repair(id).catch(() => left);
      left = missed?.filter((peer) => left?.includes(peer) ?? true);
      if (left?.length === 0 || !this.has(id)) return;
    }
  }

  /** Returns the running peers that were not compared. After a full stop, the first process must become ready alone. */
  async #repair(id: NodeId): Promise<readonly NodeId[]> {
    const { unreachable } = await this.#refs.ask<SyncReport>(id, { kind: 'repair' }, SYNC_OPTIONS);
    const { suspected } = await this.#refs.ask<DhtStatus>(id, { kind: 'status' }, {});
    return unreachable.filter((peer) => !suspected.includes(peer));
  }
}
