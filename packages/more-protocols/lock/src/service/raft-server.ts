/** Sends lock commands to a Raft group, and follows the keys that claims wait for. */

import type { RaftHandle } from '@troupe/raft/service';
import type { ClientHost, RequestOptions } from '@troupe/service-kit';
import type { Cancel, Claim, Done, LockCommand, LockQuery, LockResult, LockServer } from '../index.ts';

/** A handle to the Raft group of embedded locks. */
export type LockGroup = RaftHandle<LockCommand, LockQuery, LockResult, readonly string[]>;

export class RaftServer implements LockServer {
  readonly #host: ClientHost;
  readonly #group: LockGroup;
  readonly #options: RequestOptions;
  readonly #wakers = new Map<string, () => void>();
  /** The key of each claim that is queued. */
  readonly #queued = new Map<string, string>();
  #following: AbortController | undefined;
  #isRestartDue = false;

  constructor(host: ClientHost, group: LockGroup, timeout: number) {
    this.#host = host;
    this.#group = group;
    this.#options = { timeout };
  }

  execute(command: LockCommand, done: Done<LockResult>): void {
    // Detached, so that an abandoned handler can still release its lock.
    const proposed = this.#host.detached(() => this.#group.propose(command, this.#options));
    proposed.then(
      (result) => {
        if (command.kind === 'acquire') {
          if (result.kind === 'busy') this.#enqueue(command);
          else this.#dequeue(command.id);
        }
        done(result);
      },
      (error: unknown) => done({ kind: 'failed', error }),
    );
  }

  watch({ id }: Claim, wake: () => void): Cancel {
    this.#wakers.set(id, wake);
    return () => {
      this.#wakers.delete(id);
      this.#dequeue(id);
    };
  }

  /** Restarts the query, because the claim's turn may have come before the query included its key. */
  #enqueue({ id, key }: Claim): void {
    if (!this.#wakers.has(id) || (this.#queued.has(id) && this.#following !== undefined)) return;
    this.#queued.set(id, key);
    if (this.#isRestartDue) return;
    this.#isRestartDue = true;
    this.#group.scheduler.soon(() => {
      this.#isRestartDue = false;
      this.#following?.abort();
      if (this.#queued.size > 0) void this.#follow();
    });
  }

  #dequeue(id: string): void {
    if (!this.#queued.delete(id) || this.#queued.size > 0) return;
    this.#following?.abort();
    this.#following = undefined;
  }

  async #follow(): Promise<void> {
    const following = new AbortController();
    this.#following = following;
    const keys = (): string[] => [...new Set(this.#queued.values())];
    try {
      for await (const holders of this.#group.follow(keys, { signal: following.signal })) {
        for (const id of holders) if (this.#queued.has(id)) this.#wakers.get(id)?.();
      }
    } catch {
      // Waiting claims also poll. Their requests report the failure, or start the query again.
      if (this.#following === following) this.#following = undefined;
    }
  }
}
