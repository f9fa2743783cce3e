/**
 * Runs a `Dispatcher` against replicas that answer, fail and hang at random. Every call ends once and in time, and a
 * write that may have had an effect never gets an error that denies it.
 */
import { getEventListeners } from 'node:events';
import { type Attempt, Dispatcher, type PendingCall } from '@troupe/replication';
import { BATCH_BYTES_MAX, OUTSTANDING_BYTES_MAX } from '@troupe/replication/internal';
import { ManualClock } from '../manual-clock.ts';
import type { Run } from '../model/run.ts';
import { ERRORS, kindOf, ModelGroup, REPLICAS } from './model-group.ts';

interface Call {
  readonly deadline: number;
  /** The attempts that no replica has rejected or deferred. */
  possibleEffects: number;
  isAnswered?: boolean;
}

/** Whether each call of a batch is answered, and not deferred. */
type Answers = readonly boolean[];

const OPERATIONS = 90;
/** A generous bound for the delay of a timeout. */
const LATENESS_MAX = 250;

export class DispatchEpisode {
  readonly #run: Run;
  readonly #hasEffects: boolean;
  readonly #clock: ManualClock;
  readonly #group: ModelGroup<readonly PendingCall[], Answers>;
  readonly #dispatcher: Dispatcher<readonly PendingCall[], Answers, boolean>;
  readonly #open = new Set<Call>();
  readonly #unanswered: [Call[], (attempt: Attempt<Answers>) => void][] = [];
  #controller = new AbortController();
  #term = 0;

  constructor(run: Run) {
    const kind = run.deal('kind of call', ['write', 'read', 'stale read']);
    this.#run = run;
    this.#hasEffects = kind === 'write';
    this.#clock = new ManualClock(run.choose);
    this.#group = new ModelGroup(this.#clock, (_to, items, _timeout, done) => {
      const calls = items.map(({ data }) => data as Call);
      run.expect(
        'the calls that are sent after their end',
        calls.filter((call) => !this.#open.has(call)),
        [],
      );
      for (const call of calls) call.possibleEffects++;
      this.#unanswered.push([calls, done]);
    });
    this.#group.ids = REPLICAS.slice(run.choose('unreachable replicas', 2));
    this.#dispatcher = new Dispatcher(this.#group, {
      isReady: () => true,
      requestOf: (items) => ({ request: items, items }),
      answersIn: (reply) => reply,
      done(item, isAnswered = false) {
        if (isAnswered) item.succeed('ok');
        return isAnswered;
      },
      hasEffects: this.#hasEffects,
      isForAnyMember: kind === 'stale read',
    });
  }

  play(): void {
    const [run, clock] = [this.#run, this.#clock];
    const operations = [this.#submit, this.#submit, this.#elect, this.#cancel, ...run.several(8, () => this.#answer)];
    for (let left = OPERATIONS; left > 0; left--) {
      run.pick('operation', operations).call(this);
      if (!run.oneIn(4, 'same turn')) clock.advance(run.pick('time', [0, 0, 0, 1, 4, 10, 30, 130]));
      run.expect(
        'the overdue calls',
        [...this.#open].filter(({ deadline }) => clock.now() > deadline + LATENESS_MAX),
        [],
      );
    }
    this.#dispatcher.close(ERRORS.closed());
    clock.advance(0);
    const listeners = getEventListeners(this.#controller.signal, 'abort');
    run.expect(
      'the calls, timers and listeners after the close',
      [this.#open.size, clock.pendingTimers, listeners.length],
      [0, 0, 0],
    );
  }

  #submit(): void {
    const [run, { signal }] = [this.#run, this.#controller];
    const bytes = run.pick('bytes', [1, 1, 1, BATCH_BYTES_MAX.value / 2, OUTSTANDING_BYTES_MAX.value / 2]);
    run.several(4, () => {
      const timeout = run.pick('timeout', [0, 20, 100, 400, 1_000, 1_000, Infinity]);
      const call: Call = { deadline: this.#clock.now() + timeout, possibleEffects: 0 };
      const options = run.oneIn(3, 'signal') ? { timeout, signal } : { timeout };
      this.#open.add(call);
      this.#dispatcher.submit(
        call,
        bytes,
        options,
        () => this.#onEnd(call, 'ok'),
        (error) => this.#onEnd(call, kindOf(error)),
      );
    });
  }

  #onEnd(call: Call, outcome: string): void {
    const run = this.#run;
    run.expect('whether a call ends for the first time', this.#open.delete(call), true);
    run.expect('whether a call succeeds', outcome === 'ok', call.isAnswered === true);
    if (outcome === 'ok') return;
    if (this.#hasEffects && call.possibleEffects > 0) run.expect('the error of a write', outcome, 'outcomeUnknown');
    if (!this.#hasEffects) run.expect('whether a read has an unknown outcome', outcome === 'outcomeUnknown', false);
    if (['noLeader', 'overloaded', 'diskFailed'].includes(outcome))
      run.expect('whether a call times out early', this.#clock.now() < call.deadline, false);
  }

  #answer(): void {
    const run = this.#run;
    const [[calls = [], done] = []] = this.#unanswered.splice(-1 - run.choose('request', 4), 1);
    const outcome = run.pick('outcome', [
      'answered',
      'answered',
      'answered',
      'rejected',
      'rejected',
      'lost',
      'unsendable',
    ]);
    if (outcome === 'unsendable') return done?.({ kind: outcome, error: new Error(outcome) });
    if (outcome !== 'lost') for (const call of calls) call.possibleEffects--;
    if (outcome === 'answered')
      return done?.({ kind: outcome, reply: calls.map((call) => (call.isAnswered ||= !run.oneIn(6, 'deferred'))) });
    const cause = { reason: run.pick('reason', ['not-leader', 'down', 'disk-failed']) };
    done?.({ kind: 'failed', cause, mayBeDone: outcome === 'lost', leader: run.pick('hint', [null, ...REPLICAS]) });
  }

  #elect(): void {
    this.#group.reportLeader(this.#run.pick('leader', [null, ...REPLICAS]), ++this.#term - this.#run.choose('age', 3));
  }

  #cancel(): void {
    this.#controller.abort(null);
    this.#controller = new AbortController();
  }
}
