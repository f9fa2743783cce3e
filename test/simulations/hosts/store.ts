/** A database outside the processes. It records their claims, and checks that they keep the contract of `EntityStore`. */
import type { EntityStore } from '@troupe/entity';
import { memoryStore } from '@troupe/entity/extension';
import type { SimulatedProcess } from '@troupe/sim';
import { REQUESTED } from '../model/durable/part.ts';
import type { Run } from '../model/run.ts';

const METHODS = ['claim', 'epochs', 'load', 'save', 'due', 'keys', 'loadItems', 'listItems'] as const;
const HANG_POLL = 50;

export interface Claim {
  readonly shard: number;
  readonly process: string;
  readonly at: number;
}

export type Outage = 'errors' | 'hangs' | 'read-only' | 'full' | 'hangs after a save';

const FAILING_METHODS: { readonly [O in Outage]?: RegExp } = { errors: /./, 'read-only': /claim|save/, full: /save/ };

export class WatchedStore {
  readonly tables = memoryStore();
  /** The last process that has claimed each shard. */
  readonly owners: string[] = [];
  /** The model removes the claims that it has checked. */
  readonly claims: Claim[] = [];
  readonly outages = new Map<string, Outage>();
  /** The number of each process's links that it has not closed. */
  readonly links = new Map<string, number>();
  requests = 0;
  /** Whether saves are acknowledged and forgotten, as before a failover to a replica that lags. */
  losesCommits = false;
  readonly #run: Run;

  constructor(run: Run) {
    this.#run = run;
  }

  linkFrom({ name: process, sleep }: SimulatedProcess): EntityStore {
    const { tables, outages, links } = this;
    const latency = this.#run.pick('latency of the store', [1, 1, 4]);
    const server: EntityStore = {
      ...tables,
      claim: (shards) => {
        for (const shard of shards) {
          this.claims.push({ shard, process, at: this.#run.world.now });
          this.owners[shard] = process;
        }
        return tables.claim(shards);
      },
      save: async (changes) => (this.losesCommits ? [] : await tables.save(changes)),
    };
    const send = async (method: (typeof METHODS)[number], args: unknown[]): Promise<unknown> => {
      this.requests++;
      while (outages.get(process) === 'hangs') await sleep(HANG_POLL);
      await sleep(latency);
      const outage = outages.get(process);
      const isLast = outage === 'hangs after a save' && method === 'save' && outages.set(process, 'hangs');
      if (isLast || (outage && FAILING_METHODS[outage]?.test(method))) throw new Error(REQUESTED);
      const answer = await Reflect.apply(server[method] as never, undefined, args);
      await sleep(latency);
      return answer;
    };
    const count = (change: number): void => void links.set(process, (links.get(process) ?? 0) + change);
    count(1);
    const methods = METHODS.map((method) => [method, (...args: unknown[]) => send(method, args)]);
    return { ...Object.fromEntries(methods), storeId: 'shared', acceptsAnyType: true, close: async () => count(-1) };
  }
}
