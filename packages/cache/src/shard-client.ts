/** Routes a client's commands to the shards, in one batch for each shard and turn, and reports the client's reads. */
import type { RefOf } from '@troupe/actors';
import { errorOf, type Failure } from '@troupe/dht';
import { dhtError, retryWhileFull } from '@troupe/dht/connection';
import { HashRing } from '@troupe/hash-ring';
import { isTroupeError, TroupeError } from '@troupe/protocol';
import { type ClientHost, memberStatuses, type RequestOptions } from '@troupe/service-kit';
import { type CacheSettings, shardName } from './settings.ts';
import type { Answer, CacheShard, CacheStats, Command, Reads } from './shard.ts';

export type ShardRef = RefOf<typeof CacheShard>;

interface Call {
  readonly command: Command;
  readonly resolve: (answer: Exclude<Answer, Failure>) => void;
  readonly reject: (error: unknown) => void;
  /** The position in the key's preference list. */
  readonly attempt: number;
  /** Whether a shard crashed while it had the command. */
  readonly mayHaveRun: boolean;
}

const BATCH_LENGTH_MAX = 1_024;
const BATCH_BYTES_MAX = 2 ** 20;
/** Reads are reported after this many milliseconds, or earlier if there are many or the client writes. */
const REPORT_DELAY = 50;
const REPORT_LENGTH_MAX = 4_096;
/** A shard may have to wait for several timeouts of the store. */
export const SHARD_ASK: { readonly timeout: number } = { timeout: 15_000 };
/** The result of asking a shard that is down. */
const DOWN = Symbol('down');

export class ShardClient {
  readonly #host: ClientHost;
  readonly #settings: CacheSettings;
  readonly #ring: HashRing;
  readonly #refs: ReadonlyMap<string, ShardRef | undefined>;
  readonly #reads = new Map<string, Reads>();
  /** The last batch for each shard. A batch is sent when the previous one has been answered. */
  readonly #batches = new Map<string | undefined, Promise<void>>();
  #queue: Call[] = [];
  #cancelReport: (() => void) | undefined;

  constructor(host: ClientHost, settings: CacheSettings, refs: ReadonlyMap<string, ShardRef | undefined>) {
    this.#host = host;
    this.#settings = settings;
    this.#ring = new HashRing(settings.shards);
    this.#refs = refs;
  }

  send(command: Command): Promise<Exclude<Answer, Failure>> {
    return new Promise((resolve, reject) => this.#enqueue({ command, resolve, reject, attempt: 0, mayHaveRun: false }));
  }

  recordRead(key: string, outcome: 'hit' | 'near hit' | 'miss'): void {
    const id = this.#ring.get(key);
    const reads = this.#reads.get(id) ?? { hitKeys: [], nearHits: 0, misses: 0 };
    this.#reads.set(id, reads);
    if (outcome === 'miss') reads.misses++;
    else reads.hitKeys.push(key);
    if (outcome === 'near hit') reads.nearHits++;
    if (reads.hitKeys.length >= REPORT_LENGTH_MAX) this.reportReads();
    else this.#cancelReport ??= this.#host.after(REPORT_DELAY, () => this.reportReads());
  }

  reportReads(): void {
    this.#cancelReport?.();
    this.#cancelReport = undefined;
    for (const [id, reads] of this.#reads)
      this.#ask(id, (shard) => shard.ask.read(reads, SHARD_ASK), false).catch(() => {});
    this.#reads.clear();
  }

  /** Asks every shard that is up. */
  async askAll<T>(ask: (shard: ShardRef) => Promise<T>): Promise<T[]> {
    this.reportReads();
    const answers = await Promise.all(this.#settings.shards.map((id) => this.#ask(id, ask, false)));
    return answers.filter((answer) => answer !== DOWN) as T[];
  }

  /** Asks every shard for its statistics. */
  statuses(options: RequestOptions): Promise<Map<string, CacheStats | Error>> {
    const { name, shards } = this.#settings;
    this.reportReads();
    return memberStatuses(this.#host, shards, options, async (id, timeout) => {
      const stats = await this.#ask(id, (shard) => shard.ask.stats(undefined, { timeout }), false);
      return stats !== DOWN ? stats : dhtError('TROUPE_DHT_UNAVAILABLE', `Shard '${id}' of cache '${name}' is down.`);
    });
  }

  /** Resolves when all commands sent so far have been answered. */
  async drain(): Promise<void> {
    this.#flush();
    while (this.#batches.size > 0) await Promise.all(this.#batches.values()).then(() => this.#flush());
  }

  #enqueue(call: Call): void {
    if (this.#queue.push(call) === 1) this.#host.soon(() => this.#flush());
  }

  #flush(): void {
    const queue = this.#queue;
    this.#queue = [];
    // The shards must know about recent reads before they evict.
    this.reportReads();
    const byShard = Map.groupBy(
      queue,
      ({ command, attempt }) => this.#ring.preferenceList(command.key, attempt + 1)[attempt],
    );
    for (const [id, calls] of byShard) {
      for (const batch of inBatches(calls)) {
        const send = (): Promise<void> => this.#sendBatch(id, batch);
        const sending = (this.#batches.get(id)?.then(send) ?? send()).then(() => {
          if (this.#batches.get(id) === sending) this.#batches.delete(id);
        });
        this.#batches.set(id, sending);
      }
    }
  }

  /** A crashed shard's commands move to the next shard. A slow shard's must not, because it may still execute them. */
  async #sendBatch(id: string | undefined, calls: readonly Call[]): Promise<void> {
    const fail = (call: Call, error: unknown): void =>
      call.reject(call.mayHaveRun && isTroupeError(error) ? withUnknownOutcome(error) : error);
    let wasSent = false;
    try {
      if (id === undefined) {
        throw dhtError('TROUPE_DHT_UNAVAILABLE', `No shard of cache '${this.#settings.name}' is running. Retry later.`);
      }
      const commands = calls.map(({ command }) => command);
      const write = (shard: ShardRef): Promise<Answer[]> => {
        wasSent = this.#host.isNodeUp(shard);
        return shard.ask.write(commands, SHARD_ASK);
      };
      const answers = await this.#ask(id, write, true);
      for (const [at, call] of calls.entries()) {
        const answer = answers === DOWN ? undefined : answers[at];
        if (answer === undefined)
          this.#enqueue({ ...call, attempt: call.attempt + 1, mayHaveRun: call.mayHaveRun || wasSent });
        else if (answer.kind === 'failed') fail(call, errorOf(answer));
        else call.resolve(answer);
      }
    } catch (error) {
      for (const call of calls) fail(call, error);
    }
  }

  async #ask<T>(id: string, ask: (shard: ShardRef) => Promise<T>, isWrite: boolean): Promise<T | typeof DOWN> {
    const host = this.#host;
    const { name } = this.#settings;
    try {
      const shard = this.#refs.get(id) ?? (await host.whereis<ShardRef>(shardName(name, id)));
      return shard === undefined ? DOWN : await retryWhileFull(host, SHARD_ASK.timeout, () => ask(shard));
    } catch (error) {
      if (isTroupeError(error, 'TROUPE_NODE_DOWN') || isTroupeError(error, 'TROUPE_DEAD_REF')) return DOWN;
      const message = `Shard '${id}' of cache '${name}' did not answer.${isWrite ? ' The write may still take effect.' : ''}`;
      const kind = isWrite ? 'outcome-unknown' : 'unavailable';
      throw new TroupeError('TROUPE_DHT_OUTCOME_UNKNOWN', message, { data: { shard: id }, cause: error, kind });
    }
  }
}

/** Copies the error, because the other calls of its batch share it. */
function withUnknownOutcome({ code, message, data }: TroupeError): TroupeError {
  return new TroupeError(code, `${message} An earlier attempt may have taken effect.`, {
    data,
    kind: 'outcome-unknown',
  });
}

function* inBatches(calls: readonly Call[]): Generator<readonly Call[]> {
  let batch: Call[] = [];
  let bytes = 0;
  for (const call of calls) {
    const { command } = call;
    bytes += command.key.length + (('entry' in command && command.entry?.length) || 0);
    if (batch.push(call) < BATCH_LENGTH_MAX && bytes < BATCH_BYTES_MAX) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
  if (batch.length > 0) yield batch;
}
