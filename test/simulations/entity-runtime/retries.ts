/** Draws the fate of each attempt of a reminder or a reliable message, and predicts the number and the time of the next. */
import type { EntityContext } from '@troupe/entity';
import { messageRetries } from '@troupe/entity/extension';
import { TroupeError } from '@troupe/protocol';
import { REQUESTED } from '../model/durable/part.ts';
import { codeOf, collect } from '../model/run.ts';
import { type Harness, SLACK, UNAVAILABLE, type Workload } from './harness.ts';
import { Programmable } from './programmable.ts';

interface State {
  readonly applied: string[];
}

interface Attempt extends PromiseWithResolvers<void> {
  readonly ctx: EntityContext<State>;
  readonly at: number;
}

interface Job {
  readonly key: string;
  readonly isReminder: boolean;
  readonly scheduledAt: number;
  readonly every: number | undefined;
  failures: number;
  /** Whether the next attempt is saved before it runs, because the last one may have ended its thread. */
  isCounted: boolean;
  /** The bounds on the start of the next attempt. */
  earliest: number;
  latest: number;
  lostSaves: number;
}

const FATES = [
  'throw',
  'timeout',
  'store error',
  'failed read',
  'stalled read',
  'crash',
  'stop',
  'failed save',
] as const;
type Fate = (typeof FATES)[number];

const TIMEOUT = 400;
/** A generous bound for the time in which work continues if its entity was lost. */
const RECOVERY = 4_000;
const CRASHES_MAX = 5;

const crashBackoff = ({ isReminder, failures }: Job): number =>
  Math.max(5_000, (isReminder ? 1_000 : 5_000) * 2 ** failures);

function failureBackoff({ every, scheduledAt, failures }: Job, now: number): number {
  const untilNext = every === undefined ? Infinity : every - ((now - scheduledAt) % every);
  return Math.max(1_000, Math.min(1_000 * 2 ** failures, untilNext));
}

export class Retries implements Workload {
  readonly steps: number = 8;
  readonly expectedLogs: RegExp = /HANDLER_TIMEOUT|HANDLER_CRASHED|UNKNOWN_HANDLER|^saved work waits/;
  readonly operations: Workload['operations'] = {
    'retry a reminder': [1, () => this.#runJob(true)],
    'retry a message': [1, () => this.#runJob(false)],
  };
  readonly #harness: Harness;
  readonly #entity: Programmable<State>;
  readonly #attempts: Attempt[] = [];
  #onAttempt = (): void => {};

  constructor(harness: Harness) {
    this.#harness = harness;
    this.#entity = new Programmable<State>(harness, 'Worker', { init: () => ({ applied: [] }), timeout: TIMEOUT });
  }

  async #runJob(isReminder: boolean): Promise<void> {
    const [harness, entity] = [this.#harness, this.#entity];
    const { run } = harness;
    const job = await this.#submit(isReminder);
    const lasting = run.oneIn(4, 'lasting fault')
      ? run.pick<Fate>('lasting fate', ['crash', isReminder ? 'throw' : 'crash'])
      : undefined;
    let error: string | undefined;
    for (let left = lasting ? 6 : 4; error === undefined; left--) {
      const attempt = await this.#nextAttempt(job);
      if (left === 0) {
        attempt.resolve();
        break;
      }
      const fate = lasting ?? run.deal(`fate ${isReminder}`, FATES);
      run.note(fate);
      error = (await this.#suffer(job, attempt, fate)) ?? (await this.#interfere(job, fate));
    }
    await harness.sleep(3 * SLACK);
    const applied = [...(error ? [] : ['job']), ...(isReminder ? [] : ['successor'])];
    run.expect('the applied work', [entity.saved(job.key)?.applied, this.#attempts.length], [applied, 0]);
    const setAside = await collect(harness.entities.setAside(entity.definition, { key: job.key }));
    run.expect(
      'the set-aside messages',
      setAside.map((each) => codeOf(each.error)),
      error ? [error] : [],
    );
    await entity.write(job.key, (_state, ctx) => ctx.erase({ discardSetAside: true }));
  }

  async #submit(isReminder: boolean): Promise<Job> {
    const [harness, entity] = [this.#harness, this.#entity];
    const [key, every] = [`${harness.run.nextId()}`, harness.run.pick('period', [undefined, 2_500])];
    const payload = entity.payload(async ({ applied }, ctx) => {
      const attempt = { ...Promise.withResolvers<void>(), ctx, at: ctx.now() };
      applied.push('job');
      this.#attempts.push(attempt);
      this.#onAttempt();
      await attempt.promise;
      ctx.cancelReminder('optional');
    });
    const at = (await entity.write(key, (_state, ctx) => {
      ctx.items.put('item', 0);
      ctx.remind('write', 1e12);
      if (isReminder) ctx.remind('optional', 100, { payload, ...(every && { every }) });
      return ctx.now() + (isReminder ? 100 : 0);
    })) as number;
    if (!isReminder) {
      await entity.ref(key).send.optional(payload);
      await entity.ref(key).send.write(entity.payload(({ applied }) => applied.push('successor')));
    }
    return {
      key,
      isReminder,
      every,
      scheduledAt: at,
      failures: 0,
      isCounted: false,
      earliest: at,
      latest: at,
      lostSaves: 0,
    };
  }

  async #nextAttempt(job: Job): Promise<Attempt> {
    const harness = this.#harness;
    if (this.#attempts.length === 0) await new Promise<void>((resolve) => (this.#onAttempt = resolve));
    const attempt = this.#attempts.shift() as Attempt;
    const { ctx, at } = attempt;
    const latest = Math.max(job.latest, harness.startedAt) + SLACK;
    harness.expectBetween('the delay of an attempt', at - job.earliest, -SLACK, latest - job.earliest);
    if (ctx.reminder !== undefined) {
      const { attempt: number, scheduledAt, dueAt } = ctx.reminder;
      harness.run.expect('the attempt of a reminder', [number, scheduledAt], [job.failures + 1, job.scheduledAt]);
      job.isCounted = job.failures > 0 || dueAt < harness.startedAt;
    } else harness.run.expect('the attempt of a message', messageRetries(ctx), job.failures + Number(job.isCounted));
    return attempt;
  }

  /** Ends an attempt, and updates the prediction. Resolves with an error's code if the message is set aside. */
  async #suffer(job: Job, attempt: Attempt, fate: Fate): Promise<string | undefined> {
    const harness = this.#harness;
    const { isReminder, isCounted } = job;
    // A refund is only in memory until the next save, which a slow reminder causes.
    const isSlow = harness.run.oneIn(3, 'slow handler') || (fate === 'crash' && job.lostSaves > 0);
    await harness.sleep(isSlow ? 50 : 2);
    const now = await this.#inflict(attempt, fate);
    const expect = (earliest: number, latest = earliest): void => {
      [job.earliest, job.latest] = [earliest, Math.max(earliest, latest)];
    };
    job.isCounted = fate === 'crash' || fate === 'stop' || fate === 'failed save';
    if (fate === 'throw' || fate === 'timeout') {
      if (!isReminder) return fate === 'throw' ? REQUESTED : 'TROUPE_ENTITY_HANDLER_TIMEOUT';
      expect(now + failureBackoff(job, now));
      job.failures++;
    } else if (!job.isCounted) expect(now + 1_000, now + RECOVERY);
    else if (fate === 'stop') expect(now, isReminder ? 0 : harness.now() + RECOVERY);
    else {
      const backoff = crashBackoff(job);
      // The reminder clock backs off too, after a wake-up has failed.
      const pause = fate === 'crash' ? 0 : RECOVERY * 2 ** job.lostSaves++;
      expect(isCounted ? attempt.at + backoff : now, now + Math.max(pause, isSlow || !isReminder ? RECOVERY : 0));
      if (fate === 'crash' && isCounted) job.failures++;
    }
    if (isReminder || job.failures < CRASHES_MAX) return undefined;
    await harness.sleep(job.latest - harness.now());
    return 'TROUPE_ENTITY_HANDLER_CRASHED';
  }

  /** Resolves with the time at which the attempt has ended. */
  async #inflict({ ctx, at, resolve, reject }: Attempt, fate: Fate): Promise<number> {
    const harness = this.#harness;
    const { run, store } = harness;
    const now = harness.now();
    if (fate === 'crash') await harness.crash();
    else if (fate === 'stop') {
      if (run.oneIn(2, 'obeys its signal')) ctx.signal.addEventListener('abort', () => reject(ctx.signal.reason));
      await harness.restart();
    } else if (fate === 'failed save') resolve(store.failOnce('save'));
    else if (fate === 'timeout' || fate === 'stalled read') {
      await this.#readUntilTimeout(ctx, at + TIMEOUT, fate === 'stalled read');
      return at + TIMEOUT;
    } else {
      if (fate === 'failed read') store.failOnce('loadItems');
      await ctx.items.get('item').catch(() => {});
      reject(this.#newError(fate === 'store error'));
      return harness.now();
    }
    return now;
  }

  /** The store is to blame for a timeout if it has answered none of the pending reads for half of that time. */
  async #readUntilTimeout({ items }: EntityContext<State>, deadline: number, isStalled: boolean): Promise<void> {
    const harness = this.#harness;
    const reads = isStalled ? 'stalled' : harness.run.deal('reads', ['finished', 'recent', 'progressing']);
    await items.get('item');
    const release = harness.store.hold('loadItems');
    if (reads === 'stalled' || reads === 'progressing') void items.get('item');
    await harness.sleep(deadline - TIMEOUT / 4 - harness.now());
    if (reads !== 'finished') void (reads === 'progressing' ? items.range() : items.get('item'));
    await harness.sleep(TIMEOUT / 4 + 2);
    release();
  }

  #newError(isTroupeFailure: boolean): Error {
    const { run } = this.#harness;
    const error = (code: `TROUPE_${string}`, details = {}): Error => new TroupeError(code, REQUESTED, details);
    const cause = isTroupeFailure
      ? run.deal('failure', [
          error(UNAVAILABLE),
          error('TROUPE_SERVICE_MEMORY_FULL'),
          error('TROUPE_REVOKED', { data: { handler: '' } }),
        ])
      : run.deal('cause', [
          null,
          'cycle',
          error('TROUPE_REVOKED'),
          error('TROUPE_STOPPED', { cause: error(UNAVAILABLE) }),
        ]);
    const wrapper = new Error(REQUESTED, { cause });
    return cause === 'cycle' ? Object.assign(wrapper, { cause: wrapper }) : wrapper;
  }

  /** Performs an event that must not use an attempt. Resolves with an error's code if the message is set aside. */
  async #interfere(job: Job, fate: Fate): Promise<string | undefined> {
    const [harness, entity] = [this.#harness, this.#entity];
    if (job.earliest < harness.now() + 500) return undefined;
    const event = harness.run.deal('event', ['none', 'none', 'call', 'rollback', 'stop during the count']);
    harness.run.note(event);
    if (event === 'none') return undefined;
    // This activation saves the refund of an attempt whose save has failed.
    await harness.sleep(50);
    if (event === 'call' || fate === 'failed save') await entity.read(job.key, () => {});
    if (event === 'rollback') return await this.#rollBack(job);
    if (event === 'call' || !(job.isReminder ? job.failures > 0 : job.isCounted) || job.latest > job.earliest)
      return undefined;
    await harness.sleep(job.earliest - SLACK - harness.now());
    const release = harness.store.hold('save');
    await harness.sleep(2 * SLACK);
    await Promise.all([harness.restart(), harness.sleep().then(release)]);
    job.latest = harness.now() + (job.isReminder ? 0 : RECOVERY);
    return undefined;
  }

  /** Runs a version without the handler for a while. */
  async #rollBack(job: Job): Promise<undefined> {
    const [harness, entity] = [this.#harness, this.#entity];
    entity.define({}, false);
    await harness.restart();
    await harness.sleep(job.latest + harness.run.pick('wait', [300, 9_000]) - harness.now());
    const { parts } = await harness.system.health();
    harness.run.expect(
      'whether health reports waiting work',
      parts.some(({ state }) => state !== 'ok'),
      true,
    );
    await harness.entities.close();
    const { dueAt = 0, savedAt = 0 } = harness.store.rows.get(`Worker/${job.key}`) ?? {};
    entity.define({});
    await harness.open();
    harness.expectBetween('the delay of waiting work', dueAt - savedAt, SLACK, 60_000);
    harness.expectBetween('the time until its next attempt', dueAt - harness.now(), -SLACK, Infinity);
    [job.earliest, job.latest, job.isCounted] = [dueAt, dueAt, true];
    return undefined;
  }
}
