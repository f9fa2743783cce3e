/** Predicts which members receive a request of a `defineService` handle, at which times, and how the request ends. */
import { getEventListeners } from 'node:events';
import type { System } from '@troupe/actors';
import { type AnyShape, type NodeId, TroupeError } from '@troupe/protocol';
import { clientHost, Lifetime, seriesOf } from '@troupe/service-kit';
import { CoreHandle, Members } from '@troupe/service-kit/internal';
import { codeOf, type Run } from '../../../packages/simulations/src/model/run.ts';
import { ManualClock } from '../manual-clock.ts';

const MEMBERS = [...'abc'] as NodeId[];
const failure = (code: string, options = {}): Error => new TroupeError(`TROUPE_${code}`, code, options);
const down = (wasInFlight: boolean, reason: string, node = 0): Error =>
  failure('NODE_DOWN', { data: { node, wasInFlight, reason } });

interface Response {
  readonly effect: 'reply' | 'left' | 'unreached' | 'unknown' | 'hang' | 'crash' | 'failed';
  readonly error?: Error;
  /** The code of a request that ends with this response, and had no effect. */
  readonly code?: string;
}

const CRASH: Response = { effect: 'crash', error: down(true, 'it exited') };
const HANG: Response = { effect: 'hang', error: failure('ASK_TIMEOUT'), code: 'TIMEOUT' };
const RESPONSES: readonly Response[] = [
  ...[CRASH, CRASH, HANG, HANG],
  ...(['reply', 'left', 'left'] as const).map((effect) => ({ effect })),
  ...['MAILBOX_FULL', 'REFUSED'].map(
    (code): Response => ({ effect: 'unreached', error: failure(code), code: 'OVERLOADED' }),
  ),
  ...[failure('DEAD_REF'), failure('REFUSED', { data: { code: 'TROUPE_STORAGE_LOCKED' } })].map(
    (error): Response => ({ effect: 'unreached', error }),
  ),
  ...[failure('ASK_LOST'), failure('NODE_BUSY'), down(false, 'it exited'), down(true, 'it was killed')].map(
    (error): Response => ({ effect: 'unknown', error }),
  ),
  ...[
    new Error('broken'),
    failure('ASK_LOST', { cause: new Error('broken') }),
    failure('VALUE_REFUSED'),
    failure('CORE_FAILED'),
  ].map((error): Response => ({ effect: 'failed', error, code: 'FAILED' })),
];

interface Plan {
  readonly kind: 'read' | 'idempotent' | 'write';
  readonly member: NodeId | undefined;
  readonly timeout: number;
  readonly absent: readonly NodeId[];
  /** The members' responses to the attempts, which repeat. */
  readonly responses: readonly Response[];
  readonly interruption: 'CANCELLED' | 'CLOSED';
  readonly interruptedAt: number;
}

/** The course that a request must take. */
class Prediction {
  readonly events: string[] = [];
  preferred: number;
  time = 0;
  crashes = 0;
  last: Response | undefined;
  readonly #plan: Plan;
  readonly #end: number;
  readonly #left = new Set<NodeId>();
  #unknown = 0;

  constructor(plan: Plan, preferred: number) {
    [this.#plan, this.preferred, this.#end] = [plan, preferred, Math.min(plan.timeout, plan.interruptedAt)];
    const outcome =
      this.#follow() ??
      (this.time === plan.interruptedAt ? plan.interruption : plan.timeout === 0 ? 'TIMEOUT' : this.#code);
    const isUnknown = outcome !== 'reply' && plan.kind !== 'read' && this.#unknown > 0;
    this.events.push(`${isUnknown ? 'OUTCOME_UNKNOWN' : outcome} at ${this.time}`);
  }

  get #code(): string {
    return this.last?.code ?? 'UNAVAILABLE';
  }

  #follow(): string | undefined {
    const { member, absent } = this.#plan;
    for (let pause = 5; this.time < this.#end; pause = Math.min(250, 2 * pause)) {
      const candidates = member ? [member] : [...MEMBERS.slice(this.preferred), ...MEMBERS.slice(0, this.preferred)];
      for (const id of candidates.filter((each) => !absent.includes(each) && !this.#left.has(each))) {
        const outcome = this.time < this.#end && this.#attempt(id, candidates.length);
        if (outcome) return outcome;
      }
      this.time = Math.min(this.#end, this.time + pause);
    }
    return undefined;
  }

  #attempt(id: NodeId, candidates: number): string | false {
    const { kind, responses, interruptedAt, interruption } = this.#plan;
    const response = responses[(this.events.push(`${id} at ${this.time}`) - 1) % responses.length] as Response;
    const { effect } = response;
    const sentAt = this.time;
    this.time = Math.min(
      this.#end,
      sentAt + (effect !== 'hang' ? 1 : kind === 'write' ? Infinity : 1_000 << this.#unknown),
    );
    if (this.time === interruptedAt) return ++this.#unknown > 0 && interruption;
    if (effect === 'reply') return effect;
    if (MEMBERS[this.preferred] === id) this.preferred = (this.preferred + 1) % MEMBERS.length;
    if (effect === 'left') return (this.#left.add(id).size === candidates || kind === 'write') && 'MEMBER_LEFT';
    this.last = response;
    if (effect === 'unreached') return false;
    this.#unknown++;
    return (kind === 'write' || effect === 'failed' || (effect === 'crash' && ++this.crashes === 3)) && this.#code;
  }
}

function newPlan(run: Run, isLast: boolean): Plan {
  const responses = run.several(2, () => run.deal('response', RESPONSES));
  return {
    kind: run.pick('kind', ['read', 'read', 'idempotent', 'write']),
    member: run.oneIn(4, 'named') ? run.pick('member', MEMBERS) : undefined,
    timeout: run.pick('timeout', responses.includes(HANG) ? [50, 4_000, 4_000] : [0, 2, 10, 30, 30, 30]),
    absent: MEMBERS.filter(() => run.oneIn(5, 'absent')),
    responses,
    interruption: isLast ? 'CLOSED' : 'CANCELLED',
    interruptedAt: isLast || run.oneIn(4, 'interrupted') ? run.pick('time', [0.5, 1.5, 5.5]) : Infinity,
  };
}

export async function requestsEpisode(run: Run, system: System): Promise<void> {
  const clock = new ManualClock(run.choose);
  let [plan, begin, preferred] = [newPlan(run, false), 0, run.choose('local member', MEMBERS.length)];
  const events: string[] = [];
  const log = (event: string): number => events.push(`${event} at ${clock.now() - begin}`);
  const receive = (id: NodeId, { timeout, signal }: { timeout: number; signal: AbortSignal }) =>
    new Promise((resolve, reject) => {
      const { effect, error } = plan.responses[(log(id) - 1) % plan.responses.length] as Response;
      const thrown = effect === 'crash' ? down(true, 'it exited', events.length) : error;
      const cancel = clock.after(effect === 'hang' ? timeout : 1, () =>
        thrown ? reject(thrown) : resolve({ kind: `troupe/${effect}` }),
      );
      signal.onabort = () => {
        cancel();
        reject(failure('ASK_CANCELLED'));
      };
    });
  const host = Object.assign(Object.create(clientHost(system)), {
    now: () => clock.now(),
    after: clock.after.bind(clock),
    isRemote: ({ id }: { id: NodeId }) => id !== MEMBERS[preferred],
    isNodeUp: ({ id }: { id: NodeId }) => !plan.absent.includes(id),
  });
  const lifetime = new Lifetime(host, 'requests');
  const refs = new Map(
    MEMBERS.map((id) => [id, { id, ask: { request: (_: unknown, options: never) => receive(id, options) } } as never]),
  );
  const settings = {
    service: '',
    version: '',
    isReadOnly: (kind: unknown) => kind === 'read',
    isIdempotent: (kind: unknown) => kind === 'idempotent',
  };
  const handle = new CoreHandle<AnyShape>(
    lifetime,
    new Members(lifetime, { key: '', name: '' }, refs, MEMBERS),
    settings,
    'model',
  );
  const latencies: number[] = [];
  seriesOf(lifetime, 'model', 'troupe.commit.duration').observe = (latency) => void latencies.push(latency);
  const invalid = run.deal('invalid options', [{ member: 'd' }, { timeout: -1 }]);
  run.expect('an invalid request', await handle.request('read', invalid).catch(codeOf), 'TROUPE_OPTION_INVALID');
  plan = { ...plan, absent: MEMBERS };
  const statuses = [...(await handle.status()).values()].map((status) => (status as TroupeError).data);
  run.expect(
    'the statuses of absent members',
    statuses,
    MEMBERS.map((member) => ({ name: 'requests', member })),
  );
  run.expect('an invalid status call', await handle.status(invalid).catch(codeOf), 'TROUPE_OPTION_INVALID');
  for (let left = 12; left >= 0; left--) {
    [plan, begin] = [newPlan(run, left === 0), clock.now()];
    const [{ kind, member, timeout }, controller, prediction] = [
      plan,
      new AbortController(),
      new Prediction(plan, preferred),
    ];
    const cancel = clock.after(plan.interruptedAt, () => (left === 0 ? handle[Symbol.dispose]() : controller.abort()));
    const hasSignal = plan.interruptedAt < Infinity || run.oneIn(2, 'signal');
    handle.request(kind, { timeout, ...(hasSignal && { signal: controller.signal }), ...(member && { member }) }).then(
      () => log('reply'),
      ({ code, data, message }: TroupeError) => {
        log(code.replace('TROUPE_SERVICE_', ''));
        run.expect('the data of an error', data, { name: 'requests', ...(member && { member }) });
        run.expect('whether a message blames crashes', /went down/.test(message), prediction.crashes === 3);
        const { error } = prediction.last ?? {};
        const cause = ((error?.cause ?? error) as Error | undefined)?.message ?? 'handle.status().';
        if (/FAILED|UNAVAILABLE/.test(code))
          run.expect('the cause in a message', message.split('. ').at(-1)?.replace('Check ', ''), cause);
      },
    );
    await clock.advanceAsync(prediction.time, () => run.world.sleep(0));
    cancel();
    run.expect(
      `a request (${kind}: ${plan.responses.map(({ effect, error }) => error?.message ?? effect)})`,
      events.splice(0),
      prediction.events,
    );
    run.expect(
      'its timers and listeners',
      [clock.pendingTimers, getEventListeners(controller.signal, 'abort')],
      [0, []],
    );
    const isCommit = kind !== 'read' && prediction.events.at(-1)?.startsWith('reply');
    run.expect('its latency', latencies.splice(0), isCommit ? [prediction.time] : []);
    ({ preferred } = prediction);
  }
  await handle.close();
  const calls = [handle.request('write'), handle.status(), handle.subscribe(() => {})];
  for (const code of await Promise.all(calls.map((call) => call.catch(codeOf))))
    run.expect('a closed handle', code, 'TROUPE_SERVICE_CLOSED');
}
