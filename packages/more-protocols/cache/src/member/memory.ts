/** While any member is out of memory, all primaries evict as much as they add, because that member holds their replicas. */
import type { ClientHost } from '@troupe/service-kit';
import { MemoryGuard } from '@troupe/service-kit/internal';
import { askWhenFree, type Directory } from '../directory.ts';

/** How long a report of full memory counts. It is repeated after a third of that time. @units milliseconds */
const REPORT_LIFETIME = 3_000;

export class MemoryPressure {
  readonly guard: MemoryGuard;
  readonly #host: ClientHost;
  readonly #directory: Directory;
  #sentAt = -Infinity;
  #receivedAt = -Infinity;

  constructor(host: ClientHost, directory: Directory, size: () => number) {
    this.guard = new MemoryGuard(host.owner, size);
    this.#host = host;
    this.#directory = directory;
  }

  /** Returns whether the cache must not grow. It notifies the other members if this one is the cause. */
  check(now: number): boolean {
    if (!this.guard.isFull()) return now < this.#receivedAt + REPORT_LIFETIME;
    if (now >= this.#sentAt + REPORT_LIFETIME / 3) this.#report(now);
    return true;
  }

  onReport(): void {
    this.#receivedAt = this.#host.now();
  }

  #report(now: number): void {
    this.#sentAt = now;
    for (const ref of this.#directory.refs.values())
      askWhenFree(this.#host, REPORT_LIFETIME, () => ref.ask.stats('memory-full')).catch(() => {});
  }
}
