/** Runs a `Dispatcher` against replicas that answer, fail and hang at random. */
import { getEventListeners } from 'node:events';
import type { NodeId, TroupeError } from '@troupe/protocol';
import { type Attempt, Dispatcher, type PendingCall, WAITING_MAX } from '@troupe/replication';
import { BATCH_BYTES_MAX, OUTSTANDING_BYTES_MAX } from '@troupe/replication/internal';
import type { Run } from '../../../packages/simulations/src/model/run.ts';
import { ManualClock } from '../manual-clock.ts';
import { type Answers, type Call, DispatchReference, type Flight } from './dispatch-reference.ts';
import { ERRORS, kindOf, ModelGroup, REPLICAS } from './model-group.ts';

const OPERATIONS = 90;
const [UNSENDABLE, FINAL] = [new Error('unsendable'), new Error('final')];

export class DispatchEpisode {
  readonly #run: Run;
  readonly #clock: ManualClock;
  readonly #group: ModelGroup<readonly PendingCall[], Answers>;
  readonly #dispatcher: Dispatcher<readonly PendingCall[], Answers, boolean>;
  readonly #reference: DispatchReference;
  readonly #events: string[] = [];
  readonly #unanswered: [Flight, (attempt: Attempt<Answers>) => void][] = [];
  readonly #items = new Set<PendingCall>();
  #cancellable = { controller: new AbortController(), calls: [] as Call[] };
  #lastGuess: NodeId | undefined;

  constructor(run: Run) {
    const kind = run.deal('kind of call', ['write', 'read', 'stale read']);
    const log = (event: string): void => void this.#events.push(event);
    this.#run = run;
    this.#clock = new ManualClock(run.choose);
    this.#group = Object.assign(new ModelGroup(this.#clock, this.#onSend.bind(this)), {
      ids: REPLICAS.slice(run.choose('unreachable replicas', 2)),
      findLeader: () => log('search'),
      onSlowLeader: () => log('slow leader'),
      commitLatency: { observe: (latency: number) => log(`latency ${latency}`) },
    });
    this.#reference = new DispatchReference(this.#clock, kind, this.#group.ids);
    this.#dispatcher = new Dispatcher(this.#group, {
      isReady: () => this.#reference.isReady,
      requestOf: (items) => ({ request: items, items }),
      answersIn: (reply) => reply,
      done(item, isAnswered = false) {
        if (isAnswered) item.succeed('ok');
        return isAnswered;
      },
      hasEffects: kind === 'write',
      isForAnyMember: kind === 'stale read',
      onUnknownOutcome: ({ data }) => log(`${(data as Call).id} must be settled`),
      onFailedAttempt: () => log('failed attempt'),
    });
    this.#clock.onIdle = () => this.#check();
  }

  play(): void {
    const run = this.#run;
    const operations = [this.#submit, this.#submit, this.#elect, this.#disturb, ...run.several(8, () => this.#answer)];
    for (let left = OPERATIONS; left > 0; left--) {
      run.pick('operation', operations).call(this);
      if (!run.oneIn(4, 'same turn')) this.#clock.advance(run.pick('time', [0, 0, 0, 1, 4, 10, 30, 130]));
    }
    this.#clock.advance(0);
    this.#reference.close();
    this.#dispatcher.close(ERRORS.closed());
    run.expect('a call after the close', this.#rejectionOf(), 'closed');
    this.#clock.advance(0);
  }

  /** The queue of an unused dispatcher takes exactly `WAITING_MAX` calls. */
  flood(): void {
    let accepted = 0;
    while (accepted <= WAITING_MAX && this.#rejectionOf() === undefined) accepted++;
    this.#run.expect('a full queue', [accepted, this.#rejectionOf()], [WAITING_MAX, 'overloaded']);
  }

  #rejectionOf(options?: { signal: AbortSignal }): string | undefined {
    let code: string | undefined;
    this.#dispatcher.submit(null, 1, options, String, (error) => (code = kindOf(error)));
    return code;
  }

  #check(): void {
    const [reference, { controller, calls }] = [this.#reference, this.#cancellable];
    const listeners = getEventListeners(controller.signal, 'abort').length;
    this.#run.expect('the events', this.#events.splice(0).sort(), reference.due.splice(0).sort());
    this.#run.expect(
      'the calls that wait needlessly, the leader, the timers and the listeners of a signal',
      [reference.nextBatch.length, this.#group.leader, this.#clock.pendingTimers - reference.timers, listeners],
      [0, reference.leader, reference.timers, Number(calls.some(({ hasEnded }) => !hasEnded))],
    );
  }

  #submit(): void {
    const [run, madeAt, { controller, calls }] = [this.#run, this.#clock.now(), this.#cancellable];
    const bytes = run.pick('bytes', [1, 1, 1, BATCH_BYTES_MAX.value / 2, OUTSTANDING_BYTES_MAX.value / 2]);
    run.several(4, () => {
      const timeout = run.pick('timeout', [0, 19, 20, 100, 400, 1_000, 1_000, Infinity]);
      const call = { id: run.nextId(), bytes, madeAt, deadline: madeAt + timeout };
      const options = run.oneIn(3, 'signal') && calls.push(call) ? { timeout, signal: controller.signal } : { timeout };
      const end = (outcome: unknown): void => void this.#events.push(`${call.id} ${outcome}`.trim());
      this.#reference.submit(call);
      this.#dispatcher.submit(call, bytes, options, end, (error) =>
        end(`${kindOf(error)} ${/with: ([\w-]+)/.exec(`${(error as TroupeError).data?.['last']}`)?.[1] ?? ''}`),
      );
    });
  }

  #onSend(to: NodeId, items: readonly PendingCall[], timeout: number, done: (attempt: Attempt<Answers>) => void): void {
    const [run, reference, { targets }] = [this.#run, this.#reference, this.#reference];
    const flight = reference.send(to);
    const left = Math.max(1, ...flight.calls.map(({ deadline }) => deadline - flight.sentAt));
    const guess = targets.length > 1 && reference.slow.size === 0 ? to : undefined;
    run.expect(
      'a batch',
      items.map(({ data }) => data),
      flight.calls,
    );
    run.expect(`whether a batch may go to ${to}`, targets.includes(to) && (!guess || guess !== this.#lastGuess), true);
    run.expect(`whether ${timeout} ms suit callers that wait ${left} ms`, timeout >= left && timeout <= 2 * left, true);
    this.#lastGuess = guess;
    this.#unanswered.push([flight, done]);
    for (const item of items) this.#items.add(item);
  }

  #answer(): void {
    const [run, unanswered] = [this.#run, this.#unanswered];
    const [[flight, done] = []] = unanswered.splice(-1 - run.choose('request', 4), 1);
    if (flight === undefined) return;
    const reply = flight.calls.map(() => !run.oneIn(6, 'deferred'));
    const failed = {
      kind: 'failed',
      cause: { reason: run.pick('reason', ['not-leader', 'down', 'disk-failed']) },
      mayBeDone: run.oneIn(4, 'may be done'),
      leader: run.pick('hint', [null, ...REPLICAS]),
    } as const;
    const attempt = run.pick<Attempt<Answers>>(
      'outcome',
      run.oneIn(4, 'rare outcome')
        ? [
            { kind: 'answered', reply: reply.slice(1) },
            { kind: 'unsendable', error: UNSENDABLE },
            { ...failed, error: FINAL },
          ]
        : [{ kind: 'answered', reply }, failed],
    );
    this.#reference.onAttempt(flight, attempt);
    done?.(attempt);
    for (const { data, mayBeDone } of this.#items) {
      const isSent = this.#reference.flights.values().some(({ calls }) => calls.includes(data as Call));
      run.expect('whether a call may be done', mayBeDone, isSent || (data as Call).isUnsure === true);
    }
    this.#items.clear();
  }

  #elect(): void {
    const leader = this.#run.pick('leader', [null, ...REPLICAS]);
    const term = this.#reference.term + this.#run.pick('term', [1, 0, -1]);
    this.#reference.reportLeader(leader, term);
    this.#group.reportLeader(leader, term);
  }

  #disturb(): void {
    const [run, reference, { controller, calls }] = [this.#run, this.#reference, this.#cancellable];
    if (!reference.isReady) this.#dispatcher.schedule();
    reference.isReady = !run.oneIn(8, 'not ready');
    if (run.oneIn(4, 'no quorum')) this.#group.whyNoLeader = { reason: (reference.whyNoLeader = 'no-quorum') };
    for (const call of calls) reference.abandon(call, 'cancelled');
    controller.abort(null);
    run.expect('a call with an aborted signal', this.#rejectionOf({ signal: controller.signal }), 'cancelled');
    this.#cancellable = { controller: new AbortController(), calls: [] };
  }
}
