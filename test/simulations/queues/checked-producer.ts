/** Enqueues through a real handle, and checks when and why each call ends. */
import type { Queues } from '@troupe/queue';
import { codeOf, type Run } from '../model/run.ts';
import { type DeliveryLedger, type Job, MAX_DEPTH } from './delivery-ledger.ts';

const UNKNOWN = 'TROUPE_QUEUE_OUTCOME_UNKNOWN';

export class CheckedProducer {
  /** The jobs whose calls have not ended. */
  readonly pending: Map<Job, AbortController> = new Map();
  isClosed = false;
  readonly #run: Run;
  readonly #ledger: DeliveryLedger;
  readonly #queues: Queues;
  readonly #unconfirmed: Job[] = [];
  #lastId = 0;

  constructor(run: Run, ledger: DeliveryLedger, queues: Queues) {
    this.#run = run;
    this.#ledger = ledger;
    this.#queues = queues;
  }

  /** @param habit How the job's handler behaves. */
  async send(
    habit: Job['habit'] = this.#run.deal('habit', ['hangs', 'meets outages', ...Array(14).fill('none')]),
  ): Promise<void> {
    const [run, ledger] = [this.#run, this.#ledger];
    const [delay, timeout] = [run.pick('delay', [0, 0, 0, 500, 1_500]), run.pick('timeout', [800, 30_000, 30_000])];
    // A job whose call may end unconfirmed has no place in the order of a key.
    const key =
      timeout > 800 && ledger.now > ledger.disturbedUntil && habit !== 'meets outages'
        ? run.pick('key', [undefined, 'k', `k${run.nextId()}`])
        : undefined;
    const payload = `${run.nextId()}`.padEnd(run.pick('size', [0, 0, 15, 600]), '.');
    const job: Job = {
      payload,
      key,
      habit,
      state: 'sent',
      due: [ledger.now + delay, Infinity],
      attempts: 0,
      crashes: 0,
      deferrals: 0,
    };
    const [stop, deadline] = [new AbortController(), ledger.now + timeout];
    ledger.jobs.add(job);
    ledger.onEvent();
    this.pending.set(job, stop);
    const options = { delay, timeout, signal: stop.signal, deduplicationId: payload, ...(key && { orderingKey: key }) };
    const result = await this.#queues.enqueue(ledger.queue, payload, options).catch(codeOf);
    this.pending.delete(job);
    if (typeof result === 'string') return this.#onRejected(job, result, stop.signal.aborted, deadline);
    run.expect(
      'the result of an enqueue',
      [result, result.id > this.#lastId],
      [{ id: (job.id ??= result.id), isDuplicate: false }, true],
    );
    this.#lastId = result.id;
    ledger.onEvent();
    if (job.state === 'sent') Object.assign(job, { state: 'waiting', due: [job.due[0], ledger.busyUntil + delay] });
  }

  async close(): Promise<void> {
    this.isClosed = true;
    await this.#queues.close();
  }

  /** Learns the outcome of the unconfirmed calls. The queue must be quiet. */
  async resolve(queues: Queues): Promise<void> {
    const ledger = this.#ledger;
    for (const job of this.#unconfirmed.splice(0)) {
      const stored = await queues.get(ledger.queue, { deduplicationId: job.payload });
      if (job.state !== 'sent') continue;
      if (stored === undefined) ledger.jobs.delete(job);
      else Object.assign(job, { id: stored.id, state: 'waiting', due: [job.due[0], ledger.now + 2_000] });
      ledger.onEvent();
    }
  }

  verify(depth: number): void {
    this.#run.expect(
      'the producers that wait without a reason',
      depth < MAX_DEPTH || this.isClosed ? [...this.pending.keys()] : [],
      [],
    );
  }

  #onRejected(job: Job, code: string, isAborted: boolean, deadline: number): void {
    const ledger = this.#ledger;
    const { now } = ledger;
    const isLate = now >= deadline;
    const allowed = [
      isAborted && 'TROUPE_SERVICE_CANCELLED',
      this.isClosed && 'TROUPE_SERVICE_CLOSED',
      isLate && 'TROUPE_QUEUE_OVERLOADED',
      ...(isLate && now <= ledger.busyUntil ? [UNKNOWN, 'TROUPE_SERVICE_TIMEOUT'] : []),
      ...(now <= ledger.disturbedUntil ? [UNKNOWN, 'TROUPE_ENTITY_STORE_UNAVAILABLE'] : []),
    ];
    this.#run.expect('an unexpected error of an enqueue', allowed.includes(code) || code, true);
    this.#run.reached.add(code);
    if (code === UNKNOWN) return void this.#unconfirmed.push(job);
    this.#run.expect('the state of a rejected job', job.state, 'sent');
    ledger.jobs.delete(job);
  }
}
