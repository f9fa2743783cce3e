/** Compares a queue and a topic with their reference: producers, consumers, schedules, and the calls of an operator. */

import type { SavedData } from '@troupe/durable';
import type { CronSchedule } from '@troupe/entity';
import type { MessageOptions, StoredMessage } from '@troupe/queue';
import { codeOf, collect, type Run, sortedEntries } from '../run.ts';
import { inTimeZone } from '../time-zones.ts';
import { type Durable, EVERY_ROUND, HALF_ROUND, type ItemRange, nextMiddle, type Part, ROUND } from './part.ts';
import { drain, ERROR_FIELDS, hold } from './queue-consumers.ts';
import {
  DEDUPLICATION_WINDOW,
  Events,
  type Job,
  Jobs,
  type Message,
  Producer,
  ReferenceQueue,
  type Submission,
} from './queue-reference.ts';

type Listed = Pick<StoredMessage<unknown>, 'payload' | 'orderingKey' | 'attempts'> & {
  readonly state: string;
  readonly runAt?: number | undefined;
  readonly error?: { readonly message: string; readonly code: string | undefined };
};

const CONFLICT = 'TROUPE_QUEUE_ID_CONFLICT';
const DEDUPLICATION_IDS = ['p', 'q', 'r'.repeat(200)];
const STATES = ['ready', 'active', 'delayed', 'blocked', 'dead'] as const;

export class QueuePart implements Part {
  readonly definitions: Part['definitions'] = { queues: [Jobs, Events], entities: [Producer] };
  readonly expectedLogs: RegExp = /conflicting id|did not finish within/;
  readonly operations: Part['operations'] = {
    enqueue: [8, (durable) => this.#enqueue(durable)],
    drain: [4, (durable) => this.#drain(durable, this.#pick())],
    hold: [1, (durable) => this.#hold(durable, this.#pick())],
    'change a message': [5, (durable) => this.#change(durable, this.#pick())],
    purge: [1, (durable) => this.#purge(durable, this.#pick(), this.#run.pick('purged', ['waiting', 'dead']))],
    pause: [1, (durable) => this.#pause(durable, this.#pick())],
    'schedule a job': [1, (durable) => this.#schedule(durable)],
  };
  readonly #run: Run;
  readonly #jobs = new ReferenceQueue(Jobs);
  readonly #subscriptions = ['x', 'y'].map((name) => new ReferenceQueue(Events.subscription(name)));
  readonly #all = [this.#jobs, ...this.#subscriptions];
  /** By `isTopic` and deduplication id. */
  readonly #remembered = new Map<string, Submission & { readonly at: number }>();
  /** The ids that producers have received, by the number of the job. */
  readonly #ids = new Map<number, number>();
  readonly #schedules = new Map<string, CronSchedule & { payload: Job; priority: number; overlap: 'skip' | 'allow' }>();

  constructor(run: Run) {
    this.#run = run;
  }

  onRound(middle: number): void {
    for (const reference of this.#all) reference.time = middle;
    for (const [id, { at }] of this.#remembered)
      if (at + DEDUPLICATION_WINDOW < middle + HALF_ROUND) this.#remembered.delete(id);
    for (const [name, { payload: job, priority, overlap }] of this.#schedules) {
      const key = overlap === 'skip' ? `troupe:schedule:${name}` : undefined;
      if (key === undefined || !this.#jobs.messages.values().some((message) => message.key === key))
        this.#jobs.add({ job, key, priority, dueAt: 0, error: undefined }).isInOrder = false;
    }
  }

  async verify(durable: Durable): Promise<void> {
    for (const reference of this.#all) await this.#list(durable, reference);
    const common = { timeZone: 'UTC', nextAt: nextMiddle(durable.now()) };
    const schedules = sortedEntries(this.#schedules).map(([name, each]) => ({ name, ...common, ...each }));
    this.#run.expect('the schedules', await durable.app.queues.schedules(Jobs), schedules);
  }

  async verifySaved(data: SavedData): Promise<void> {
    for (const reference of this.#all) {
      const definition = reference.source.name;
      const jobs = await collect(data.jobs({ definition }));
      this.#match(
        reference,
        jobs.map((job) => ({ ...job, state: job.status })),
      );
      const [status, prefix] = [this.#run.pick('state', STATES), this.#run.pick('prefix', ['', 'k'])];
      const selected = jobs.filter((job) => job.status === status && (job.orderingKey ?? '').startsWith(prefix));
      this.#run.expect('the selected jobs', await collect(data.jobs({ definition, status, prefix })), selected);
    }
  }

  async clear(durable: Durable): Promise<ItemRange[]> {
    for (const name of this.#schedules.keys()) await durable.app.queues.unschedule(Jobs, name);
    this.#schedules.clear();
    for (const reference of this.#all)
      for (const state of ['waiting', 'dead'] as const) await this.#purge(durable, reference, state);
    // The deduplication ids sort first, and stay for their window.
    return [Jobs, Events].map(({ entity }) => ({ type: entity.name, key: '', start: '#j' }));
  }

  #pick(): ReferenceQueue {
    return this.#run.pick('queue', [this.#jobs, ...this.#all]);
  }

  /** Returns the reference's message for each listed one. */
  #match(reference: ReferenceQueue, listed: readonly Listed[]): Message[] {
    const left = new Set(reference.messages);
    const matches = listed.map(({ payload, state, orderingKey, attempts, runAt, error }) => {
      const message = left
        .values()
        .find((each) => each.job.number === (payload as Job).number && reference.allows(each, state)) as Message;
      const dueAt = runAt && runAt - ((runAt - HALF_ROUND) % ROUND);
      this.#run.expect(
        `a message of ${reference.source.name} that is ${state}`,
        [payload, orderingKey, attempts, dueAt, error && codeOf(error)],
        message && [
          message.job,
          message.key,
          message.attempts,
          state === 'delayed' ? message.dueAt : undefined,
          message.error,
        ],
      );
      left.delete(message);
      return message;
    });
    this.#run.expect(`the missing messages of ${reference.source.name}`, [...left], []);
    return matches;
  }

  /** Compares the messages and the counts of a queue, and returns the messages. */
  async #list({ app: { queues }, now }: Durable, reference: ReferenceQueue): Promise<[StoredMessage<Job>, Message][]> {
    const [run, { source, completed, retried, isPaused }] = [this.#run, reference];
    const listed = await collect(queues.messages(source));
    const matches = this.#match(reference, listed);
    const idsOf = (state: string): number[] => listed.filter((each) => each.state === state).map(({ id }) => id);
    const { name: _name, maxDepth: _maxDepth, ...stats } = await queues.stats(source);
    run.expect(`the counts of ${source.name}`, stats, {
      ...Object.fromEntries(STATES.map((state) => [state, idsOf(state).length])),
      ...{ depth: listed.length - idsOf('dead').length, completed, retried, ...(isPaused && { isPaused }) },
    });
    for (const { id, payload, error } of listed) {
      run.expect('the id of a message', id, this.#ids.get(payload.number) ?? id);
      if (error?.name === ERROR_FIELDS.name)
        run.expect(
          'a stored error',
          { name: error.name, status: error['status'], cause: (error.cause as Error)?.message },
          ERROR_FIELDS,
        );
    }
    const [letter] = await queues.deadLetters(source.name, { after: idsOf('dead')[0], limit: 1 });
    run.expect('the second dead letter', letter?.id, idsOf('dead')[1]);
    const age = await queues.oldestAge(source);
    const due = listed.filter(({ state, runAt = Infinity }) => state === 'ready' || runAt < now());
    const ageMax = Math.max(0, ...due.map(({ enqueuedAt }) => now() - enqueuedAt));
    run.expect('the age of the oldest message', age, Math.max(0, Math.min(age, ageMax)));
    return listed.map((each, index) => [each, matches[index] as Message]);
  }

  #newSubmission(isTopic: boolean, now: number): Submission {
    const run = this.#run;
    const deduplicationId = run.oneIn(3, 'deduplicated') ? run.pick('id', DEDUPLICATION_IDS) : undefined;
    const earlier = this.#remembered.get(`${isTopic} ${deduplicationId}`);
    if (earlier !== undefined && !run.oneIn(3, 'conflict')) return earlier;
    const behaviors = run.oneIn(2, 'trouble')
      ? run.several(3, () =>
          run.pick('behavior', ['fail', 'fail', 'reject', 'retry now', 'retry now', 'postpone', 'hang']),
        )
      : [];
    const options: MessageOptions = {
      ...run.pick('timing', [
        {},
        {},
        {},
        {},
        { delay: HALF_ROUND },
        { runAt: nextMiddle(now) + ROUND },
        { runAt: new Date(0) },
      ]),
      ...run.pick('ordering key', [{}, {}, { orderingKey: 'k' }, { orderingKey: 'k/\u00e9' }]),
      ...(deduplicationId && { deduplicationId }),
      priority: run.pick('priority', [0, 0, 0, 0, -2, -1, 1]),
    };
    return {
      isTopic,
      job: { number: run.nextId(), behaviors, padding: '.'.repeat(run.pick('size', [0, 0, 600])) },
      options,
    };
  }

  /** Returns whether it is a duplicate, or the error. A committed message cannot be rejected, and becomes a dead letter. */
  #admit(submission: Submission, now: number, isCommitted: boolean): boolean | string {
    const { isTopic, job, options } = submission;
    const { deduplicationId, orderingKey: key, priority = 0, delay, runAt = 0 } = options;
    const earlier = this.#remembered.get(`${isTopic} ${deduplicationId}`);
    if (earlier?.job === job) return true;
    if (earlier !== undefined && !isCommitted) return CONFLICT;
    if (earlier === undefined && deduplicationId)
      this.#remembered.set(`${isTopic} ${deduplicationId}`, { ...submission, at: now });
    for (const reference of isTopic ? this.#subscriptions : [this.#jobs])
      reference.add({ job, key, priority, dueAt: delay ? nextMiddle(now) : Number(runAt), error: earlier && CONFLICT });
    return false;
  }

  async #enqueue(
    { system, app: { queues }, now, transact }: Durable,
    isTopic = this.#run.oneIn(3, 'topic'),
  ): Promise<void> {
    const run = this.#run;
    const path = run.pick('producer', ['handle', 'handle', 'entity', transact ? 'transaction' : 'handle']);
    const batch = run.several(6, () => {
      const submission = this.#newSubmission(isTopic, now());
      return { ...submission, expected: this.#admit(submission, now(), path !== 'handle') };
    });
    const submit = ({ job, options }: Submission, more = {}) =>
      isTopic
        ? queues.publish(Events, job, { ...options, ...more })
        : queues.enqueue(Jobs, job, { ...options, ...more });
    if (path === 'entity') return await system.entity(Producer, '').ask.submit(batch);
    if (path === 'transaction')
      return await transact?.(async (transaction) => {
        for (const each of batch) await submit(each, { transaction });
      });
    const check = async (each: (typeof batch)[number]): Promise<void> => {
      const result = await submit(each).catch(codeOf);
      run.expect(
        'whether a job is a duplicate',
        typeof result === 'string' ? result : result.isDuplicate,
        each.expected,
      );
      if (typeof result === 'string') return;
      run.expect('the id of a duplicate', result.id, this.#ids.get(each.job.number) ?? result.id);
      this.#ids.set(each.job.number, result.id);
    };
    await Promise.all(batch.map(check));
  }

  #drain(durable: Durable, reference: ReferenceQueue): Promise<void> {
    return drain(this.#run, durable, reference, async () => {
      if (reference.isPaused) return await this.#pause(durable, reference);
      const enqueuing = this.#enqueue(durable, reference !== this.#jobs);
      // A consumer can take a message before a more urgent one has arrived.
      for (const message of reference.messages) message.isInOrder = false;
      await enqueuing;
    });
  }

  #hold(durable: Durable, reference: ReferenceQueue): Promise<void> {
    const list = async () => void (await this.#list(durable, reference));
    return hold(this.#run, durable, reference, list, (message) => this.#freeId(message));
  }

  /** The cancellation of a job frees its deduplication id. */
  #freeId({ job }: Message): void {
    for (const [id, earlier] of this.#remembered)
      if (earlier.job === job && !earlier.isTopic) this.#remembered.delete(id);
  }

  async #change(durable: Durable, reference: ReferenceQueue): Promise<void> {
    const [run, { queues }, { source }] = [this.#run, durable.app, reference];
    // The tombstone of a scheduled message could make its schedule skip a time.
    const listed = (await this.#list(durable, reference)).filter(([, { key }]) => !key?.startsWith('troupe:'));
    if (listed.length === 0) return;
    const [stored, message] = run.pick('message', listed);
    const { deduplicationId } = this.#remembered.values().find(({ job }) => job === message.job)?.options ?? {};
    const selector = deduplicationId ? { deduplicationId } : stored.id;
    run.expect('a message', await queues.get(source, selector), stored);
    const isDead = stored.state === 'dead';
    const method = run.pick('change', ['cancel', 'cancel', 'requeue', 'requeue', 'discard']);
    if (method === 'cancel') run.expect('cancel', await queues.cancel(source, selector), stored.state);
    else run.expect(method, await queues[method](source, stored.id), isDead);
    if (method !== 'cancel' && !isDead) return;
    reference.cancel(message);
    if (method !== 'requeue') this.#freeId(message);
    if (method !== 'requeue') run.expect('a deleted message', await queues.get(source, selector), undefined);
    else reference.add({ ...message, dueAt: 0, error: undefined }).isInOrder &&= message.priority === 0;
  }

  async #purge({ app }: Durable, reference: ReferenceQueue, state: 'waiting' | 'dead'): Promise<void> {
    const purged = state === 'dead' ? reference.inState(state) : reference.inState('ready', 'delayed', 'blocked');
    for (const message of purged) if (reference.messages.delete(message)) this.#freeId(message);
    this.#run.expect(
      'the number of purged messages',
      await app.queues.purge(reference.source, { state }),
      purged.length,
    );
  }

  #pause({ app }: Durable, reference: ReferenceQueue): Promise<void> {
    reference.isPaused = !reference.isPaused;
    return app.queues[reference.isPaused ? 'pause' : 'resume'](reference.source);
  }

  async #schedule({ app: { queues }, now }: Durable): Promise<void> {
    const run = this.#run;
    const name = run.pick('schedule', ['s', 't']);
    if (run.oneIn(3, 'unschedule'))
      return run.expect('unschedule', await queues.unschedule(Jobs, name), this.#schedules.delete(name));
    const payload = { number: run.nextId(), behaviors: [], padding: '' };
    const schedule = {
      ...inTimeZone(run, EVERY_ROUND, now()),
      payload,
      priority: run.choose('priority', 2),
      overlap: run.pick('overlap', ['skip', 'allow']),
    };
    this.#schedules.set(name, schedule);
    await queues.schedule(Jobs, name, schedule);
  }
}
