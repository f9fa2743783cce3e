/** Draws the calls of one workflow's client. Each is applied to the reference, and returned for the real service. */
import { isDeepStrictEqual } from 'node:util';
import type { Workflows } from '@troupe/workflow';
import { STATUSES } from '@troupe/workflow/internal';
import { type Run, sortedEntries } from '../model/run.ts';
import { inTimeZone } from '../model/time-zones.ts';
import { EVENTS, type Generator, type Theme } from './generator.ts';
import { expand, inputOf, similarShape, textOf } from './inputs.ts';
import { type Input, LIMITS, sizeOf } from './program.ts';
import { ambiguousIf } from './reference/event-queue.ts';
import { failureText } from './reference/history.ts';
import type { ReferenceRun } from './reference/run.ts';
import { scheduledId } from './reference/schedules.ts';
import type { ReferenceWorkflow } from './reference/workflow.ts';
import { actualHistory, actualInfo, expectedHistory, expectedInfo } from './views.ts';

export interface Service {
  readonly workflows: Workflows;
  sleep(ticks: number): Promise<void>;
  /** Records a value of a stream. */
  onValue(subject: string, value: unknown): void;
}

export interface PlannedCall {
  readonly at: number;
  readonly subject: string;
  perform(service: Service): Promise<unknown>;
}

const [NOT_FOUND, FINISHED, NOT_FINISHED] = ['NOT_FOUND', 'FINISHED', 'NOT_FINISHED'].map(
  (name) => `TROUPE_WORKFLOW_${name}`,
);

const COMMON = [
  'begin',
  'begin',
  'beginAgain',
  'send',
  'send',
  'send',
  'stop',
  'retry',
  'retry',
  'delete',
  'read',
  'read',
  'list',
  'wait',
] as const;
type Kind = (typeof COMMON)[number] | 'schedule';
const FAVOURITES: Partial<Record<Theme, readonly Kind[]>> = {
  events: new Array(10).fill('send'),
  races: new Array(6).fill('send'),
  changes: ['retry'],
  limits: ['begin', 'stop'],
  children: ['delete', 'stop'],
  schedules: ['schedule', 'schedule'],
};

export class Client {
  readonly calls: PlannedCall[] = [];
  readonly #run: Run;
  readonly #reference: ReferenceWorkflow;
  readonly #generator: Generator;
  readonly #name: string;
  /** The calls in progress by subject. Each function returns the result, once there is one. */
  readonly #waiting = new Map<string, () => string | undefined>();

  constructor(run: Run, reference: ReferenceWorkflow, generator: Generator) {
    this.#run = run;
    this.#reference = reference;
    this.#generator = generator;
    this.#name = reference.name;
  }

  act(): void {
    const { theme } = this.#generator;
    const kind = this.#run.pick('operation', [...COMMON, ...(FAVOURITES[theme] ?? [])]);
    if (this.#reference.runs.size === 0) this.begin();
    else this[kind]();
  }

  /** Ends the calls in progress that have their result, or all of them with `result`. */
  poll(result?: string): void {
    for (const [subject, poll] of this.#waiting) {
      const value = result ?? poll();
      if (value !== undefined && this.#waiting.delete(subject)) this.#reference.record(subject, value);
    }
  }

  begin(): void {
    const [id, input] = [this.#freeId(), this.#newInput()];
    this.#reference.create(id, input).change();
    if (this.#run.oneIn(4, 'run')) this.#waitFor(id, 'run', input);
    else this.#call(`begin ${id}`, id, (workflows) => workflows.begin(this.#name, inputOf(input), { id }));
  }

  beginAgain(): void {
    const [id, target] = this.#target(({ generation }) => generation > 0);
    if (target === undefined) return;
    const { firstInput } = target;
    const inputs = [
      inputOf(firstInput, this.#run.oneIn(2, 'reordered')),
      inputOf({ ...firstInput, shape: similarShape(this.#run, firstInput.shape) }),
    ];
    for (const [index, expected] of [id, 'TROUPE_WORKFLOW_ID_CONFLICT'].entries())
      this.#call(`begin ${id} again`, expected, (workflows) => workflows.begin(this.#name, inputs[index], { id }));
  }

  send(): void {
    const run = this.#run;
    const [id] = this.#target(({ ended, ending, parked }) => !ended && !ending && !parked);
    const name = run.pick('event', EVENTS);
    const generation = this.#reference.runs.get(id)?.generation;
    const requestId = run.oneIn(3, 'request id') ? 'request' : undefined;
    const earlier = requestId && this.#reference.runs.get(id)?.requests;
    const value =
      requestId ??
      `e${run.nextId()}${run.oneIn(40, 'large event') ? `+${LIMITS.input + run.choose('surplus', 2)}` : ''}`;
    const begin = earlier?.has(name) ? earlier.get(name) : run.oneIn(5, 'with begin') ? this.#newInput() : undefined;

    const options = { ...(requestId && { requestId }), ...(begin && { begin: { input: inputOf(begin) } }) };
    const predict = (): string | undefined => {
      const reference = this.#reference;
      if (sizeOf(value) > LIMITS.input) return 'TROUPE_WORKFLOW_TOO_LARGE';
      const existing = reference.runs.get(id);
      const target = existing ?? (begin && reference.create(id, begin));
      if (target === undefined) return NOT_FOUND;
      if (requestId && target.requests.has(name)) return undefined;
      if (target.ended || target.ending) return FINISHED;
      if (requestId) target.requests.set(name, begin);
      target.fireTimers();
      target.add({ type: 'event', name, value, begin: existing && begin });
      return void target.change();
    };
    this.#call(`send ${name} to ${id}`, predict(), (workflows) =>
      workflows.send(this.#name, id, name, expand(value), options),
    );
    const target = this.#reference.runs.get(id);
    if (target && (target.generation !== generation || run.oneIn(4, 'burst'))) this.#sendBehind(target);
  }

  /** Sends an event before the previous one is answered, unless the outcome depends on how far the run gets in between. */
  #sendBehind(target: ReferenceRun): void {
    const { id, ended, ending, turns, now } = target;
    if (
      ended ||
      ending ||
      this.#reference.queue.hasMessages ||
      turns.some(({ at, input }) => at === now && input.type === 'outcome')
    )
      return;
    const [name, value] = [this.#run.pick('event', EVENTS), `e${this.#run.nextId()}`];
    const hasStarted = target.pending.some(({ attempt }) => attempt?.startedAt === now);
    target.fireTimers();
    target.busyAt = now;
    target.change(() => target.add({ type: 'event', name, value }));
    ambiguousIf(hasStarted && (target.ending || !target.isActive), 'work may start between two turns');
    this.#call(`send ${name} to ${id}`, undefined, (workflows) => workflows.send(this.#name, id, name, value));
  }

  stop(): void {
    const [id, target] = this.#target(({ ended }) => !ended);
    const method = this.#run.pick('stop', ['cancel', 'cancel', 'terminate']);
    const expected = target === undefined ? NOT_FOUND : target.status === 'completed' ? FINISHED : undefined;
    if (!target?.ended) target?.change(() => target.unwind(method === 'cancel' ? 'cancelled' : 'terminated'));
    this.#call(`${method} ${id}`, expected, (workflows) => workflows[method](this.#name, id));
  }

  retry(): void {
    const [id, target] = this.#target(({ parked }) => parked && !parked.code.endsWith('WAIT_DUPLICATE'));
    this.#call(`retry ${id}`, target ? !!target.parked : NOT_FOUND, (workflows) => workflows.retry(this.#name, id));
    if (target?.parked) target.change(() => target.retry());
  }

  delete(): void {
    const [id, target] = this.#target(({ isFetched, parent }) => isFetched && !parent?.run.ended);
    const isNeeded = target?.isFetched && target.parent?.run.pending.includes(target.parent.pending);
    const expected = !!target && (target.ended && !isNeeded ? true : NOT_FINISHED);
    if (target && expected === true) this.#reference.delete(target);
    this.#call(`delete ${id}`, expected, (workflows) => workflows.delete(this.#name, id, { timeout: 50 }));
  }

  read(): void {
    const [id, target] = this.#target(({ ended }) => !ended);
    this.#call(`get ${id}`, target && expectedInfo(target), (workflows) =>
      workflows.get(this.#name, id).then((info) => info && actualInfo(info)),
    );
    this.#call(`history of ${id}`, target ? expectedHistory(target) : NOT_FOUND, (workflows) =>
      workflows.history(this.#name, id).then(actualHistory),
    );
  }

  list(): void {
    const [run, workflow] = [this.#run, this.#name];
    const [id, target] = this.#target(() => true);
    const status = run.pick('filter', [undefined, target?.status, target?.status, run.pick('status', STATUSES)]);
    const [prefix, limit] = [run.pick('prefix', ['', '', 'r', 'n']), run.pick('limit', [100, 2])];
    const after = run.oneIn(3, 'after')
      ? { workflow: run.pick('workflow', [workflow, workflow, 'A', 'z']), id }
      : undefined;
    const expected = sortedEntries(this.#reference.runs)
      .filter(([key]) => !after || (after.workflow === workflow ? key > id : after.workflow < workflow))
      .filter(([key, each]) => key.startsWith(prefix) && each.status === (status ?? each.status))
      .map(([, each]) => expectedInfo(each, true));
    this.#call(`list ${status}`, expected.slice(0, limit), async (workflows) =>
      (await workflows.list({ workflow, status, prefix, limit, after })).map(actualInfo),
    );
  }

  wait(): void {
    const [id] = this.#target(({ ended, parked }) => !ended && !parked);
    this.#waitFor(id, this.#run.pick('wait', ['result', 'watch']));
  }

  schedule(): void {
    const [run, { schedules, deployment, queue }] = [this.#run, this.#reference];
    const name = run.pick('schedule', ['daily', 'daily', 'hourly']);
    const overlap = run.deal('overlap', [undefined, 'skip', 'allow', 'queue', 'replace']);
    if (overlap === undefined)
      this.#call('unschedule', schedules.remove(name), (workflows) => workflows.unschedule(this.#name, name));
    else {
      const [input, seconds] = [this.#generator.input(deployment, 2), run.pick('period', [1, 2, 3])];
      const times = inTimeZone(run, `*/${seconds} * * * * *`, queue.now);
      schedules.set({ name, overlap, input, seconds, timeZone: 'UTC', ...times });
      this.#call('schedule', undefined, (workflows) =>
        workflows.schedule(this.#name, name, { ...times, overlap, input: inputOf(input) }),
      );
    }
    const expected = Array.from(schedules.all.values(), ({ declared: { seconds, input, ...others }, next }) => ({
      ...others,
      input: input.program,
      nextAt: next?.at,
    }));
    this.#call('schedules', expected, async (workflows) =>
      (await workflows.schedules<Input>(this.#name)).map((each) => ({ ...each, input: each.input.program })),
    );
  }

  /** Waits for a run until its end, a timeout, an abort or the stop of the service. */
  #waitFor(id: string, method: 'run' | 'result' | 'watch', input?: Input): void {
    const [reference, name] = [this.#reference, this.#name];
    const { queue, runs } = reference;
    const subject = `${method} ${id} (${this.#run.nextId()})`;
    const limit = this.#run.pick('limit', [undefined, undefined, 'TIMEOUT', 'CANCELLED']);
    const timeout = 1 + this.#run.choose('timeout', 2_000);
    const [target, end] = [runs.get(id), limit ? queue.now + timeout : Infinity];
    const startedAt = target?.startedAt;
    queue.at(end, () => this.#waiting.has(subject) && queue.access(id));
    let last: unknown;
    this.#waiting.set(subject, () => {
      if (target === undefined) return NOT_FOUND;
      if (queue.now >= end)
        return `TROUPE_SERVICE_${limit}${limit === 'CANCELLED' ? ' < aborted' : ''}${method === 'run' ? ` with ${id}` : ''}`;
      ambiguousIf(target.startedAt !== startedAt, 'the next run replaces an awaited one');
      if (method !== 'watch')
        return target.ended?.output ?? ((target.ended || target.parked) && failureText(target.failure));
      const seen = [target.status, target.progress, target.ended?.output];
      if (!isDeepStrictEqual(seen, last)) reference.record(`change in ${subject}`, (last = seen));
      return target.ended && 'ended';
    });
    const perform = async ({ workflows, sleep, onValue }: Service): Promise<string> => {
      const controller = new AbortController();
      if (limit === 'CANCELLED') void sleep(timeout).then(() => controller.abort(new Error('aborted')));
      const options = limit === 'TIMEOUT' ? { timeout } : limit ? { signal: controller.signal } : {};
      if (input) return textOf(await workflows.run(name, inputOf(input), { id, ...options }));
      if (method === 'result') return textOf(await workflows.result(name, id, options));
      for await (const { status, progress, output } of workflows.watch(name, id, options))
        onValue(`change in ${subject}`, [status, progress, output && textOf(output)]);
      return 'ended';
    };
    this.calls.push({ at: queue.now, subject, perform });
  }

  #call(label: string, expected: unknown, request: (workflows: Workflows) => Promise<unknown>): void {
    const subject = `${label} (${this.#run.nextId()})`;
    this.#reference.record(subject, expected);
    this.calls.push({ at: this.#reference.queue.now, subject, perform: ({ workflows }) => request(workflows) });
  }

  /** Usually returns a run that suits the call, and sometimes any run or none. Random ids are unknown to the client. */
  #target(suits: (run: ReferenceRun) => unknown): [id: string, run?: ReferenceRun] {
    const all = [...this.#reference.runs.values()].filter(({ id }) => !id.includes('~'));
    if (all.length === 0 || this.#run.oneIn(12, 'missing run')) return [this.#freeId()];
    const suitable = this.#run.oneIn(5, 'any run') ? [] : all.filter(suits);
    const target = this.#run.pick('run', suitable.length > 0 ? suitable : all);
    return [target.id, target];
  }

  /** Reuses the id of a deleted run, or takes one that a schedule is going to need. */
  #freeId(): string {
    const { runs, schedules } = this.#reference;
    const ids = [...schedules.all].map(([name, { next }]) => scheduledId(name, next?.at as number));
    for (let index = 0; index <= runs.size; index++) ids.push(`r${index}.`);
    return ids.find((id) => !runs.has(id)) as string;
  }

  #newInput(): Input {
    return this.#generator.input(this.#reference.deployment);
  }
}
