/**
 * Sends a client's commands to the primaries. Each member has one request in flight, with one batch for each partition.
 * A batch that fails is repeated under the same number, also at a new primary, so its writes apply once.
 */
import { errorOf } from '@troupe/dht';
import { dhtError } from '@troupe/dht/connection';
import { threshold } from '@troupe/protocol/internal';
import { type ClientHost, isUndelivered } from '@troupe/service-kit';
import { CallRecord } from '@troupe/service-kit/internal';
import { askWhenFree, Directory, type MemberRef } from '../directory.ts';
import {
  type Answer,
  type Command,
  isWrite,
  MESSAGE_BYTES,
  type Reply,
  type Results,
  type Welcome,
} from '../messages.ts';
import { type CacheSettings, retryLimit } from '../settings.ts';
import { PARTITIONS, type View } from '../view.ts';
import type { Call } from './calls.ts';

const REQUEST_LENGTH_MAX = threshold('cache.router.requestLengthMax', 1_024, [1, 2, 5]);
/** The pause after a failed request. */
const PAUSE = { min: 1, max: 200 } as const;

interface Queued {
  readonly command: Command;
  readonly call: Call;
  readonly resolve: (result: never) => void;
  readonly reject: (error: unknown) => void;
  /** The keys that the earlier steps of an invalidation have removed. */
  readonly removed?: number;
}

/** The commands for one partition. */
interface Pipeline {
  readonly partition: number;
  queue: Queued[];
  /** The batch that has been sent. It has an `origin` if it may have been executed. */
  batch: { readonly number: number; readonly entries: readonly Queued[]; origin?: string } | undefined;
  isInFlight: boolean;
  /** The attempts since the last answer. */
  failing: CallRecord | undefined;
}

/** One request to a member, with the error of its ask if that failed. */
interface Attempt {
  readonly startedAt: number;
  error: unknown;
}

export class Router {
  readonly id: string;
  readonly directory: Directory;
  view: View | undefined;
  readonly #host: ClientHost;
  readonly #settings: CacheSettings;
  readonly #onView: () => void;
  readonly #pipelines: readonly Pipeline[];
  /** The pipelines with commands, in the order in which they are served. */
  readonly #active = new Set<Pipeline>();
  /** The members with a request in flight, or in a pause after a failure. */
  readonly #busy = new Set<string | undefined>();
  readonly #refreshing = new Set<MemberRef>();
  #idleListeners: (() => void)[] = [];
  #batches = 0;
  #isScheduled = false;

  constructor(host: ClientHost, { settings, client, view }: Welcome, onView: () => void) {
    this.#host = host;
    this.#settings = settings;
    this.#onView = onView;
    this.id = client;
    this.view = view;
    this.directory = new Directory(host, settings);
    this.#pipelines = Array.from({ length: PARTITIONS }, (_, partition) => {
      return { partition, queue: [], batch: undefined, isInFlight: false, failing: undefined };
    });
  }

  send<C extends Command>(partition: number, command: C, call: Call): Promise<Results[C['kind']]> {
    const pipeline = this.#pipelines[partition] as Pipeline;
    this.#active.add(pipeline);
    this.#schedule();
    return new Promise((resolve, reject) => pipeline.queue.push({ command, call, resolve, reject }));
  }

  /** Calls `done` when all commands have been answered. */
  whenIdle(done: () => void): void {
    if (this.#active.size === 0) done();
    else this.#idleListeners.push(done);
  }

  /** Asks all members for their view, and makes them look for an unresponsive member. */
  refresh(): void {
    const options = { timeout: this.#settings.quorumTimeout };
    for (const ref of this.directory.refs.values()) {
      if (this.#refreshing.has(ref)) continue;
      this.#refreshing.add(ref);
      askWhenFree(this.#host, 0, () => ref.ask.welcome(true, options))
        .then(({ view }) => this.#adopt(view))
        .catch(() => {})
        .finally(() => this.#refreshing.delete(ref));
    }
  }

  /** Rejects every command that has not been answered. */
  close(errorFor: (mayHaveEffect: boolean) => Error): void {
    this.directory.close();
    for (const pipeline of this.#active) {
      for (const { command, reject } of pipeline.batch?.entries ?? []) reject(errorFor(isWrite(command)));
      for (const { reject } of pipeline.queue.splice(0)) reject(errorFor(false));
      pipeline.batch = undefined;
    }
    this.#active.clear();
    for (const done of this.#idleListeners.splice(0)) done();
  }

  #adopt(view: View | undefined): void {
    if (view === undefined || (view.lineage === this.view?.lineage && view.number <= this.view.number)) return;
    this.view = view;
    this.#onView();
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#host.soon(() => {
      this.#isScheduled = false;
      const waiting = this.#active.values().filter(({ isInFlight }) => !isInFlight);
      const byPrimary = Map.groupBy(waiting, ({ partition }) => this.view?.placements[partition]?.holders[0]);
      for (const [id, pipelines] of byPrimary) if (!this.#busy.has(id)) void this.#serve(id, pipelines);
    });
  }

  async #serve(id: string | undefined, waiting: readonly Pipeline[]): Promise<void> {
    const host = this.#host;
    const { view } = this;
    const startedAt = host.now();
    const budget = { length: REQUEST_LENGTH_MAX.value, bytes: MESSAGE_BYTES.value };
    const pipelines = waiting.filter(
      (pipeline) => budget.length > 0 && budget.bytes > 0 && this.#fill(pipeline, budget),
    );
    this.#busy.add(id);
    const attempt: Attempt = { startedAt, error: undefined };
    const reply = pipelines.length === 0 ? [] : await this.#ask(id, view, pipelines, attempt);
    for (const [at, pipeline] of pipelines.entries()) {
      if (typeof reply !== 'string') this.#answer(pipeline, reply[at] ?? []);
      else this.#onUnanswered(pipeline, reply === 'interrupted' ? originOf(view, pipeline) : undefined, attempt);
      pipeline.isInFlight = false;
      // The pipeline moves to the end.
      if (this.#active.delete(pipeline)) this.#active.add(pipeline);
    }
    const pause = typeof reply === 'string' ? this.#backOff(waiting, attempt) : undefined;
    for (const pipeline of waiting) {
      if (pipeline.batch !== undefined || pipeline.queue.length > 0) continue;
      pipeline.failing = undefined;
      this.#active.delete(pipeline);
    }
    if (this.#active.size === 0) for (const done of this.#idleListeners.splice(0)) done();
    const resume = (): void => {
      this.#busy.delete(id);
      if (this.#active.size > 0) this.#schedule();
    };
    if (pause === undefined) return resume();
    this.refresh();
    host.after(pause, resume);
  }

  /** @param origin set if the batch may have been executed */
  #onUnanswered(pipeline: Pipeline, origin: string | undefined, attempt: Attempt): void {
    if (origin !== undefined && pipeline.batch !== undefined) pipeline.batch.origin ??= origin;
    if (pipeline.batch?.origin === undefined) this.#requeue(pipeline);
    const { name, voters } = this.#settings;
    const failing = this.#failing(pipeline, attempt);
    if (failing.countLoss(attempt.error, voters.length, attempt.startedAt, this.#host.now()))
      this.#giveUp(pipeline, `A member of cache '${name}' crashed in ${failing.losses} attempts of the same request.`);
  }

  /** Fails the pipelines that have had no answer for too long, and returns the pause before the next request. */
  #backOff(pipelines: readonly Pipeline[], attempt: Attempt): number {
    const now = this.#host.now();
    let pause: number = PAUSE.min;
    for (const pipeline of pipelines.filter(({ isInFlight }) => !isInFlight)) {
      const failing = this.#failing(pipeline, attempt);
      pause = Math.max(pause, failing.backoff(PAUSE, now));
      if (failing.isOverdue(now)) this.#giveUp(pipeline, this.#noMajority());
    }
    return pause;
  }

  #failing(pipeline: Pipeline, { startedAt }: Attempt): CallRecord {
    return (pipeline.failing ??= new CallRecord(retryLimit(this.#settings), undefined, false).start(startedAt));
  }

  /** Gives the pipeline a batch. Returns false if it has nothing to send. */
  #fill(pipeline: Pipeline, budget: { length: number; bytes: number }): boolean {
    // A partition that has started empty has lost the session, so the batch could apply twice.
    if (pipeline.batch !== undefined && pipeline.batch.origin !== originOf(this.view, pipeline))
      this.#abandonBatch(pipeline);
    const spend = ({ command }: Queued): void => {
      budget.length--;
      budget.bytes -=
        ('key' in command ? command.key.length : 0) + (('value' in command && command.value?.length) || 0);
    };
    if (pipeline.batch !== undefined) pipeline.batch.entries.forEach(spend);
    else {
      const entries: Queued[] = [];
      const queries: string[] = [];
      let taken = 0;
      for (; taken < pipeline.queue.length && budget.length > 0 && budget.bytes > 0; taken++) {
        const entry = pipeline.queue[taken] as Queued;
        if (entry.call.isSettled) continue;
        if (needsNextBatch(entry.command, entries, queries)) break;
        if (!isWrite(entry.command)) queries.push(entry.command.key);
        if (isWrite(entry.command)) entry.call.beginAttempt();
        spend(entry);
        entries.push(entry);
      }
      pipeline.queue.splice(0, taken);
      if (entries.length > 0) pipeline.batch = { number: ++this.#batches, entries };
    }
    pipeline.isInFlight = pipeline.batch !== undefined;
    return pipeline.isInFlight;
  }

  async #ask(
    id: string | undefined,
    view: View | undefined,
    pipelines: readonly Pipeline[],
    attempt: Attempt,
  ): Promise<Reply> {
    const ref = id === undefined ? undefined : this.directory.refs.get(id);
    if (ref === undefined || view === undefined) return 'rejected';
    const batches = pipelines.map(({ partition, batch }) => {
      return { partition, number: batch?.number ?? 0, commands: batch?.entries.map(({ command }) => command) ?? [] };
    });
    const request = { view: view.id, client: this.id, batches };
    const { quorumTimeout: timeout } = this.#settings;
    try {
      return await askWhenFree(this.#host, timeout, () => ref.ask.execute(request, { timeout }));
    } catch (error) {
      attempt.error = error;
      return isUndelivered(error) ? 'rejected' : 'interrupted';
    }
  }

  #answer(pipeline: Pipeline, answers: readonly Answer[]): void {
    const postponed: Queued[] = [];
    for (const [at, entry] of pipeline.batch?.entries.entries() ?? []) {
      const answer = answers[at];
      if (typeof answer !== 'object' || answer === null) entry.resolve(answer as never);
      else if (answer.kind === 'postponed') postponed.push(entry);
      else if (answer.kind === 'failed') entry.reject(errorOf(answer));
      else if (answer.kind !== 'removed') entry.resolve(answer as never);
      else if (answer.isComplete) entry.resolve({ ...answer, count: answer.count + (entry.removed ?? 0) } as never);
      else postponed.push({ ...entry, removed: answer.count + (entry.removed ?? 0) });
    }
    if (postponed.length > 0) pipeline.queue = [...postponed, ...pipeline.queue];
    pipeline.batch = undefined;
    pipeline.failing = undefined;
  }

  /** Undoes `fill` for a batch that had no effect. */
  #requeue(pipeline: Pipeline): void {
    const entries = pipeline.batch?.entries ?? [];
    for (const { command, call } of entries) if (isWrite(command)) call.endAttempt(false);
    pipeline.queue = [...entries, ...pipeline.queue];
    pipeline.batch = undefined;
  }

  /** Rejects the writes of a batch that may have been executed, and queues its queries again. */
  #abandonBatch(pipeline: Pipeline): void {
    const entries = pipeline.batch?.entries ?? [];
    const message = `Cache '${this.#settings.name}' did not confirm a write, which may still take effect. Read the key, or repeat the call.`;
    for (const { command, reject } of entries)
      if (isWrite(command)) reject(dhtError('TROUPE_DHT_OUTCOME_UNKNOWN', message));
    pipeline.queue = [...entries.filter(({ command }) => !isWrite(command)), ...pipeline.queue];
    pipeline.batch = undefined;
  }

  #noMajority(): string {
    const { name, voters } = this.#settings;
    const [listed, seen] = [voters.map(({ id }) => id), [...this.directory.refs.keys()]];
    return `Cache '${name}' needs answers from a majority of [${listed.join(', ')}], and can see [${seen.join(', ')}].`;
  }

  #giveUp(pipeline: Pipeline, reason: string): void {
    const message = `${reason} The call had no effect. Retry later.`;
    this.#abandonBatch(pipeline);
    for (const { reject } of pipeline.queue.splice(0)) reject(dhtError('TROUPE_DHT_UNAVAILABLE', message));
  }
}

/**
 * An invalidation may need further steps, which later commands must not overtake. A batch that is repeated runs its
 * queries again, and they must not see a later write.
 *
 * @param queries the keys that the batch reads
 */
function needsNextBatch(command: Command, batch: readonly Queued[], queries: readonly string[]): boolean {
  if (batch.at(-1)?.command.kind === 'invalidate') return true;
  return queries.length > 0 && isWrite(command) && (command.kind === 'invalidate' || queries.includes(command.key));
}

const originOf = (view: View | undefined, { partition }: Pipeline): string =>
  `${view?.lineage}/${view?.placements[partition]?.origin}`;
