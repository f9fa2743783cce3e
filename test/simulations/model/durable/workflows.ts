/** Compares workflows with their reference: runs, events, children, limits, schedules, retention and repairs. */
import type { SavedData } from '@troupe/durable';
import type { HistoryEntry, RunInfo, Schedule } from '@troupe/workflow';
import { codeOf, collect, type Run, sortedEntries } from '../run.ts';
import { type Durable, EVERY_ROUND, type ItemRange, nextMiddle, type Part } from './part.ts';
import { EVENTS, Free, Limited, newProgram, Outside, outsides, type Program } from './workflow-programs.ts';
import { type ReferenceRun, ReferenceWorkflows } from './workflow-reference.ts';

const SCHEDULE = 'nightly';
const SCHEDULED: Program = {
  instructions: [{ kind: 'race', name: 'race', event: '' }],
  trace: [],
  tenant: '',
  padding: 0,
};
const [NOT_FOUND, FINISHED] = ['TROUPE_WORKFLOW_NOT_FOUND', 'TROUPE_WORKFLOW_FINISHED'];

export class WorkflowPart implements Part {
  readonly definitions: Part['definitions'] = { workflows: [Free, Limited] };
  readonly expectedLogs: RegExp = /without reading some events|heartbeat|got -1|schedule skipped/;
  readonly operations: Part['operations'] = {
    begin: [5, (durable) => this.#begin(durable)],
    'begin again': [1, this.#onRun((durable, each) => this.#beginAgain(durable, each))],
    'send events': [5, this.#onRun((durable, each) => this.#send(durable, each))],
    'stop a run': [2, this.#onRun((durable, each) => this.#stop(durable, each))],
    'retry a run': [4, this.#onRun((durable, each) => this.#retry(durable, each))],
    'delete a run': [1, this.#onRun((durable, each) => this.#delete(durable, each))],
    'watch a run': [2, this.#onRun((durable, each) => this.#watch(durable, each))],
    'schedule runs': [1, (durable) => this.#declare(durable)],
  };
  readonly #run: Run;
  readonly #outside = new Outside();
  readonly #reference = new ReferenceWorkflows(this.#outside);
  readonly #deleted: ReferenceRun[] = [];
  #schedule: { overlap: Schedule['overlap']; latest?: ReferenceRun; queuedAt?: number | undefined } | undefined;

  constructor(run: Run) {
    this.#run = run;
    outsides.set(run, this.#outside);
  }

  onRound(middle: number): void {
    const [reference, schedule] = [this.#reference, this.#schedule];
    if (schedule && (schedule.overlap !== 'skip' || schedule.latest?.hasEnded !== false)) schedule.queuedAt = middle;
    if (schedule?.overlap === 'replace') schedule.latest?.stop('cancelled');
    if (schedule?.overlap === 'allow') delete schedule.latest;
    reference.ticks++;
    this.#advance();
    for (const each of reference.runs.values()) {
      const isKeptForParent = each.parent !== undefined && each.output !== undefined && each.program.padding > 0;
      if ((each.endedInRound ?? Infinity) < reference.round && !isKeptForParent) this.#forget(each);
    }
    reference.round++;
  }

  async verify({ app: { workflows }, now }: Durable): Promise<void> {
    const run = this.#run;
    const status = run.pick('status', [undefined, undefined, 'waiting', 'parked', 'completed', 'cancelled']);
    const [prefix, limit] = [run.pick('prefix', ['', '', 'run-1']), run.pick('limit', [100, 3])];
    const listed: RunInfo[] = [];
    for (let pages = 0; listed.length === pages * limit; pages++)
      listed.push(...(await workflows.list({ status, prefix, limit, after: listed.at(-1) })));
    const selected = this.#sorted().filter(
      (each) => each.id.startsWith(prefix) && each.status === (status ?? each.status),
    );
    run.expect('the list of runs', listed.map(summaryOf), selected.map(summaryOf));
    for (const each of selected.filter(() => run.oneIn(2, 'read')))
      this.#compare(each, await workflows.get(each.workflow, each.id), await workflows.history(each.workflow, each.id));
    // A step that is interrupted may have had an effect, even if its next attempt is rejected.
    const differing = [...this.#outside.effects.symmetricDifference(this.#reference.effects)];
    run.expect(
      'the missing or surplus effects',
      differing.filter((effect) => !effect.includes('/rejected')),
      [],
    );
    const declared = {
      name: SCHEDULE,
      cron: EVERY_ROUND,
      timeZone: 'UTC',
      input: SCHEDULED,
      nextAt: nextMiddle(now()),
    };
    run.expect(
      'the schedules',
      await workflows.schedules(Free),
      this.#schedule ? [{ ...declared, overlap: this.#schedule.overlap }] : [],
    );
  }

  async verifySaved(data: SavedData): Promise<void> {
    const saved = await collect(data.runs());
    this.#run.expect('the saved runs', saved.map(summaryOf), this.#sorted().map(summaryOf));
    for (const [index, each] of this.#sorted().entries())
      this.#compare(each, saved[index], (await saved[index]?.history()) ?? []);
  }

  async clear(durable: Durable): Promise<ItemRange[]> {
    for (const each of this.#sorted()) if (each.hasEnded) await this.#delete(durable, each);
    return this.#deleted.map(({ workflow, id }) => ({ type: `workflow:${workflow}`, key: id, start: '' }));
  }

  #sorted(): ReferenceRun[] {
    const byId = sortedEntries(this.#reference.runs).map(([, each]) => each);
    return [Free, Limited].flatMap(({ name }) => byId.filter(({ workflow }) => workflow === name));
  }

  #compare(expected: ReferenceRun, info: RunInfo | undefined, history: readonly HistoryEntry[]): void {
    const { id, status, output, trace, generation, parent, hasEnded, unread, steps, ending } = expected;
    this.#run.expect(
      `the run ${id} of ${expected.program.instructions.map(({ name }) => name)}`,
      [
        info?.status,
        info?.output,
        info?.progress ?? [],
        info?.generation ?? 0,
        info?.parent?.id,
        info?.unreadEvents ?? 0,
      ],
      [status, output, trace, generation, parent, hasEnded ? unread.length : 0],
    );
    this.#run.expect(
      `whether ${id} has an error`,
      info?.error !== undefined,
      status === 'parked' || ending !== undefined,
    );
    if (status !== 'parked')
      this.#run.expect(`whether ${id} waits for anything`, info?.pending.length !== 0, !hasEnded);
    const recorded = history
      .filter(({ kind }) => kind === 'step')
      .map((step) => `${step.name} ${step.status} ${step.attempts}`);
    this.#run.expect(`the steps of ${id}`, recorded, steps);
    const kindsOf = (list: readonly { kind: string }[]): string[] =>
      list.map(({ kind }) => kind).filter((kind) => kind !== 'slot');
    this.#run.expect(
      `the pending history of ${id}`,
      kindsOf(history.filter((entry) => entry.status === 'pending')),
      kindsOf(info?.pending ?? []),
    );
  }

  /** Returns an operation on a random run, which is usually one that has not ended. */
  #onRun(operation: (durable: Durable, each: ReferenceRun) => Promise<void>): (durable: Durable) => Promise<void> {
    return (durable) => {
      const includesEnded = this.#run.oneIn(4, 'ended run');
      const candidates = this.#sorted().filter(({ hasEnded }) => includesEnded || !hasEnded);
      return candidates.length === 0 ? this.#begin(durable) : operation(durable, this.#run.pick('run', candidates));
    };
  }

  #advance(): void {
    const [reference, schedule] = [this.#reference, this.#schedule];
    reference.advance();
    if (schedule?.queuedAt === undefined || schedule.latest?.hasEnded === false) return;
    schedule.latest = reference.begin('Free', `${SCHEDULE}@${new Date(schedule.queuedAt).toISOString()}`, SCHEDULED);
    schedule.queuedAt = undefined;
    reference.advance();
  }

  #forget(each: ReferenceRun): void {
    this.#reference.runs.delete(each.id);
    this.#deleted.push(each);
  }

  async #begin({ app: { workflows }, transact }: Durable): Promise<void> {
    const run = this.#run;
    const reused = run.oneIn(4, 'reused id') ? this.#deleted.pop() : undefined;
    const { workflow, id } = reused ?? {
      workflow: run.pick('workflow', ['Free', 'Free', 'Limited']),
      id: `run-${run.nextId()}`,
    };
    const { program } = this.#reference.begin(workflow, id, newProgram(run, workflow));
    this.#advance();
    if (transact && run.oneIn(2, 'transaction'))
      await transact((transaction) => workflows.begin(workflow, program, { id, transaction }));
    else run.expect('the id of a run', await workflows.begin(workflow, program, { id }), id);
    if (run.oneIn(2, 'read')) run.expect('a run that has begun', (await workflows.get(workflow, id))?.id, id);
  }

  async #beginAgain({ app: { workflows } }: Durable, { workflow, id, program }: ReferenceRun): Promise<void> {
    const reordered = Object.fromEntries(Object.entries(program).reverse());
    this.#run.expect('a repeated start', await workflows.begin(workflow, reordered, { id }), id);
    const conflict = await workflows.begin(workflow, { ...program, trace: [''] }, { id }).catch(codeOf);
    this.#run.expect('a start with another input', conflict, 'TROUPE_WORKFLOW_ID_CONFLICT');
  }

  async #send({ app: { workflows } }: Durable, each: ReferenceRun): Promise<void> {
    const run = this.#run;
    const event = { name: run.pick('event', EVENTS), payload: `event-${run.nextId()}` };
    const isFinished = each.hasEnded || each.ending !== undefined;
    if (!isFinished) each.unread.push(event);
    this.#advance();
    const send = () => workflows.send(each.workflow, each.id, event.name, event.payload, { requestId: event.payload });
    for (let times = 1 + run.choose('repetitions', 2); times > 0; times--)
      run.expect('the result of a send', await send().catch(codeOf), isFinished ? FINISHED : undefined);
  }

  async #stop({ app: { workflows } }: Durable, each: ReferenceRun): Promise<void> {
    const method = this.#run.pick('stop', ['cancel', 'cancel', 'terminate']);
    const result = await workflows[method](each.workflow, each.id).catch(codeOf);
    this.#run.expect(method, result, each.status === 'completed' ? FINISHED : undefined);
    each.stop(method === 'cancel' ? 'cancelled' : 'terminated');
    this.#advance();
  }

  async #retry({ app: { workflows } }: Durable, { workflow, id, status, parkedAt = '' }: ReferenceRun): Promise<void> {
    if (status === 'parked' && !this.#run.oneIn(5, 'without a repair')) this.#outside.repaired.add(parkedAt);
    this.#advance();
    this.#run.expect('retry', await workflows.retry(workflow, id), status === 'parked');
  }

  async #delete({ app: { workflows } }: Durable, each: ReferenceRun): Promise<void> {
    const [run, { workflow, id, hasEnded }] = [this.#run, each];
    run.expect(
      'delete',
      await workflows.delete(workflow, id).catch(codeOf),
      hasEnded || 'TROUPE_WORKFLOW_NOT_FINISHED',
    );
    if (!hasEnded) return;
    this.#forget(each);
    const method = run.pick('method', ['get', 'delete', 'result', 'history', 'cancel', 'retry', 'send']);
    const call = method === 'send' ? workflows.send(workflow, id, 'x') : workflows[method](workflow, id);
    run.expect(
      `${method} of a deleted run`,
      await call.catch(codeOf),
      method === 'get' ? undefined : method !== 'delete' && NOT_FOUND,
    );
  }

  /** Watches a run and waits for its result, while it gets an event. */
  async #watch(durable: Durable, each: ReferenceRun): Promise<void> {
    const [{ workflows }, { workflow, id }, controller] = [durable.app, each, new AbortController()];
    const [seen, options] = [[] as RunInfo[], { signal: controller.signal }];
    const orWaiting = (error: unknown): string => (options.signal.aborted ? 'waiting' : codeOf(error));
    const watching = collect(workflows.watch(workflow, id, options), seen).then(() => 'ended', orWaiting);
    const result = workflows.result(workflow, id, options).catch(orWaiting);
    await this.#send(durable, each);
    await durable.settle();
    controller.abort();
    const outcome =
      each.hasEnded || each.status === 'parked' ? `TROUPE_WORKFLOW_${each.status.toUpperCase()}` : 'waiting';
    this.#run.expect(
      'a watch and a result',
      [await watching, await result],
      [each.hasEnded ? 'ended' : 'waiting', each.output ?? outcome],
    );
    this.#run.expect('the last change', [seen.at(-1)?.status, seen.at(-1)?.progress ?? []], [each.status, each.trace]);
  }

  async #declare({ app: { workflows } }: Durable): Promise<void> {
    const overlap = this.#run.pick('overlap', [undefined, 'skip', 'allow', 'queue', 'replace']);
    if (overlap !== undefined)
      await workflows.schedule(Free, SCHEDULE, { cron: EVERY_ROUND, input: SCHEDULED, overlap });
    else this.#run.expect('unschedule', await workflows.unschedule(Free, SCHEDULE), this.#schedule !== undefined);
    this.#schedule = overlap && { ...this.#schedule, overlap };
  }
}

const summaryOf = ({ id, status }: Pick<RunInfo, 'id' | 'status'>): string => `${id} ${status}`;
