/** A request of a `defineService` handle ends in time, is repeated only if that is safe, and reports a possible effect. */
import { getEventListeners } from 'node:events';
import type { System } from '@troupe/actors';
import { type AnyShape, type NodeId, TroupeError } from '@troupe/protocol';
import { clientHost, Lifetime, seriesOf } from '@troupe/service-kit';
import { CoreHandle, Members } from '@troupe/service-kit/internal';
import { ManualClock } from '../manual-clock.ts';
import { codeOf, type Run } from '../model/run.ts';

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

/** How a request has ended, and the attempts before. An attempt has no response if it was interrupted. */
interface Course {
  readonly attempts: { readonly to: NodeId; response?: Response }[];
  outcome?: string;
  took: number;
}

function checkCourse(run: Run, plan: Plan, { attempts, outcome, took }: Course): void {
  const { kind, member, absent, timeout, interruptedAt } = plan;
  const effects = attempts.map(({ response }) => response?.effect ?? 'unknown');
  const [subject, end] = [`a request (${kind}: ${effects})`, Math.min(timeout, interruptedAt)];
  const isFinal = (effect: string): boolean =>
    effect === 'reply' || effect === 'failed' || (kind === 'write' && effect !== 'unreached');
  const mayEndEarly = effects.slice(-1).some((effect) => isFinal(effect) || effect === 'left' || effect === 'crash');
  run.expect(
    `the wrong receivers of ${subject}`,
    attempts.filter(({ to }) => absent.includes(to) || to !== (member ?? to)),
    [],
  );
  run.expect(`the unsafe retries of ${subject}`, effects.slice(0, -1).filter(isFinal), []);
  run.expect(`the duration of ${subject}`, took, mayEndEarly ? Math.min(took, end) : end);
  const isReachable = (member ? [member] : MEMBERS).some((id) => !absent.includes(id));
  run.expect(`whether ${subject} is sent`, attempts.length > 0, isReachable && timeout > 0);
  const possible = (): string[] => {
    if (effects.includes('reply')) return ['reply'];
    if (kind !== 'read' && effects.some((effect) => effect !== 'unreached' && effect !== 'left'))
      return ['OUTCOME_UNKNOWN'];
    if (took === interruptedAt) return [plan.interruption];
    const last = attempts.findLast(({ response }) => response?.effect !== 'left')?.response;
    const code = timeout === 0 ? 'TIMEOUT' : (last?.code ?? 'UNAVAILABLE');
    return effects.at(-1) === 'left' ? ['MEMBER_LEFT', code] : [code];
  };
  if (!possible().includes(outcome ?? '')) run.expect(`the outcome of ${subject}`, outcome, possible().join(' or '));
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
  const preferred = run.choose('local member', MEMBERS.length);
  let plan = newPlan(run, false);
  let course: Course;
  const receive = (id: NodeId, { timeout, signal }: { timeout: number; signal: AbortSignal }) =>
    new Promise((resolve, reject) => {
      const attempt: Course['attempts'][number] = { to: id };
      const count = course.attempts.push(attempt);
      const response = plan.responses[(count - 1) % plan.responses.length] as Response;
      const { effect, error } = response;
      const thrown = effect === 'crash' ? down(true, 'it exited', count) : error;
      const cancel = clock.after(effect === 'hang' ? timeout : Math.min(1, timeout), () => {
        attempt.response = response;
        if (thrown) reject(thrown);
        else resolve({ kind: `troupe/${effect}` });
      });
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
    [plan, course] = [newPlan(run, left === 0), { attempts: [], took: 0 }];
    const [{ kind, member, timeout }, controller, begin] = [plan, new AbortController(), clock.now()];
    const end = (outcome: string): Course => Object.assign(course, { outcome, took: clock.now() - begin });
    const cancel = clock.after(plan.interruptedAt, () => (left === 0 ? handle[Symbol.dispose]() : controller.abort()));
    const hasSignal = plan.interruptedAt < Infinity || run.oneIn(2, 'signal');
    handle.request(kind, { timeout, ...(hasSignal && { signal: controller.signal }), ...(member && { member }) }).then(
      () => end('reply'),
      ({ code, data }: TroupeError) => {
        end(code.replace('TROUPE_SERVICE_', ''));
        run.expect('the data of an error', data, { name: 'requests', ...(member && { member }) });
      },
    );
    await clock.advanceAsync(timeout, () => run.world.sleep(0));
    cancel();
    checkCourse(run, plan, course);
    run.expect(
      'its timers and listeners',
      [clock.pendingTimers, getEventListeners(controller.signal, 'abort')],
      [0, []],
    );
    const isCommit = kind !== 'read' && course.outcome === 'reply';
    run.expect('its latency', latencies.splice(0), isCommit ? [course.took] : []);
  }
  await handle.close();
  const calls = [handle.request('write'), handle.status(), handle.subscribe(() => {})];
  for (const code of await Promise.all(calls.map((call) => call.catch(codeOf))))
    run.expect('a closed handle', code, 'TROUPE_SERVICE_CLOSED');
}
