/** A database outside the processes. Each process has a link to it, which fails apart from its link to the broker. */
import type { EntityStore } from '@troupe/entity';
import { memoryStore } from '@troupe/entity/extension';
import type { SimulatedProcess } from '@troupe/sim';

const METHODS = ['claim', 'epochs', 'load', 'save', 'due', 'keys', 'loadItems', 'listItems'] as const;
const COMMITTED_SHARE = 0.25;
const LATENCY_MAX = 4;
/** A stall can outlast a change of owner, so that a former owner acts on an old answer. */
const STALL_MAX = 6_000;

export class SharedStore {
  /** The processes that cannot reach the store. */
  readonly cutOff = new Set<string>();
  /** The share of the requests and answers that are stalled. */
  stallShare = 0;
  /** The share of saves that time out. Some of them have committed. */
  failureShare = 0;
  /** By process, the ticks for which the acknowledgement of its next save is delayed. */
  readonly lateSaves = new Map<string, number>();
  readonly #tables = memoryStore();

  /** Returns the store in memory, as one process reaches it. */
  linkFrom(process: SimulatedProcess): EntityStore {
    const methods = METHODS.map((name) => [
      name,
      (...args: unknown[]) =>
        this.send(process, async () => Reflect.apply(this.#tables[name] as never, undefined, args)),
    ]);
    const linked = Object.fromEntries(methods) as EntityStore;
    const save: EntityStore['save'] = async (changes) => {
      if (1 - process.random() < this.failureShare) {
        if (process.random() < COMMITTED_SHARE) await linked.save(changes);
        throw new Error('The save timed out.');
      }
      const fenced = await linked.save(changes);
      const delay = this.lateSaves.get(process.name) ?? 0;
      if (fenced.length === 0 && this.lateSaves.delete(process.name)) await process.sleep(delay);
      return fenced;
    };
    return { ...linked, save, storeId: 'shared', acceptsAnyType: true, close: async () => {} };
  }

  /** Sends a request over a process's link. It may take effect although the promise rejects. */
  async send<T>(process: SimulatedProcess, request: () => Promise<T>): Promise<T> {
    await this.#travel(process);
    const answer = await request();
    await this.#travel(process);
    return answer;
  }

  async #travel({ name, sleep, random }: SimulatedProcess): Promise<void> {
    await sleep(Math.floor(random() * (1 - random() < this.stallShare ? STALL_MAX : LATENCY_MAX)));
    if (this.cutOff.has(name)) throw Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' });
  }
}
